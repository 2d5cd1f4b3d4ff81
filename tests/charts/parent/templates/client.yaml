{{- if .Values.etcd.enabled }}
# The product's client, which `helm test` runs. It needs the values of secure.yaml.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-client
  annotations: {helm.sh/hook: test}
spec:
  restartPolicy: Never
  securityContext: {runAsNonRoot: true, runAsUser: 65532, seccompProfile: {type: RuntimeDefault}}
  volumes: [{name: tls, secret: {secretName: {{ .Release.Name }}-guest}}]
  containers:
    {{- $service := printf "https://%s-etcd:2379" .Release.Name }}
    {{- range $name, $endpoints := dict "service" $service "members" (include "quorate.endpoints" .Subcharts.etcd) }}
    - name: {{ $name }}
      image: localhost/quorate/quorate:e2e
      imagePullPolicy: Never
      command: [/usr/bin/etcdctl, --cacert=/tls/ca.crt, --cert=/tls/tls.crt, --key=/tls/tls.key, --user=root]
      args: ["--endpoints={{ $endpoints }}", --dial-timeout=30s, --command-timeout=30s, put, {{ $name }}, reached]
      env:
        - name: ETCDCTL_PASSWORD
          valueFrom: {secretKeyRef: {name: {{ $.Release.Name }}-etcd-auth, key: password}}
      volumeMounts: [{name: tls, mountPath: /tls}]
      securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
    {{- end }}
{{- end }}
