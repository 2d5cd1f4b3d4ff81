{{- /* files/crds holds the same text as crds/ at the root of the repository: a test of tests/operator compares, and copies it when asked to. */ -}}
{{- if .Values.crds.enabled }}
{{- range $path, $_ := .Files.Glob "files/crds/*.yaml" }}
---
{{- $text := $.Files.Get $path }}
{{- if $.Values.crds.keep }}
{{ regexReplaceAll "(?m)^metadata:$" $text "metadata:\n  annotations:\n    helm.sh/resource-policy: keep" }}
{{- else }}
{{ $text }}
{{- end }}
{{- end }}
{{- end }}
