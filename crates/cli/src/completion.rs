//! Scripts that teach a shell a program's commands and flags, made from its command table.

use std::fmt::Write;

use crate::command::Command;

/// The script of a shell; `None` for one that has none.
pub fn script<R>(shell: &str, program: &str, root: &Command<R>) -> Option<String> {
    Some(match shell {
        "bash" => bash(program, root),
        "zsh" => format!("#compdef {program}\nautoload -U +X bashcompinit && bashcompinit\n{}", bash(program, root)),
        "fish" => fish(program, root),
        "powershell" => powershell(program, root),
        _ => return None,
    })
}

/// Each command as its words with spaces between, and what may follow them.
fn rows<R>(root: &Command<R>) -> Vec<(String, Vec<String>)> {
    let mut rows = Vec::new();
    collect(root, String::new(), &[], &mut rows);
    rows
}

fn collect<R>(command: &Command<R>, path: String, inherited: &[String], rows: &mut Vec<(String, Vec<String>)>) {
    let mut flags = inherited.to_vec();
    flags.extend(command.flags.iter().map(|flag| format!("--{}", flag.name)));
    let next = command.children.iter().map(|child| child.name.to_string()).chain(flags.iter().cloned()).collect();
    rows.push((path.clone(), next));
    for child in command.children {
        let path = if path.is_empty() { child.name.to_string() } else { format!("{path} {}", child.name) };
        collect(child, path, &flags, rows);
    }
}

/// Finds the command by the words so far that are no flags, the longest that is one.
fn bash<R>(program: &str, root: &Command<R>) -> String {
    let mut cases = String::new();
    for (path, next) in rows(root) {
        writeln!(cases, "    {path:?}) echo {:?} ;;", next.join(" ")).expect("writing to a string");
    }
    format!(
        "_{program}_next() {{
  case \"$1\" in
{cases}    *) return 1 ;;
  esac
}}
_{program}_complete() {{
  local word path='' next
  next=$(_{program}_next '')
  for word in \"${{COMP_WORDS[@]:1:COMP_CWORD-1}}\"; do
    case \"$word\" in -*) continue ;; esac
    if _{program}_next \"${{path:+$path }}$word\" >/dev/null; then
      path=\"${{path:+$path }}$word\"
      next=$(_{program}_next \"$path\")
    fi
  done
  COMPREPLY=($(compgen -W \"$next\" -- \"${{COMP_WORDS[COMP_CWORD]}}\"))
}}
complete -o default -F _{program}_complete {program}
"
    )
}

fn fish<R>(program: &str, root: &Command<R>) -> String {
    let mut out = String::new();
    for flag in root.flags {
        writeln!(out, "complete -c {program} -l {} -d {:?}", flag.name, flag.help).expect("writing to a string");
    }
    for command in root.children {
        writeln!(out, "complete -c {program} -n __fish_use_subcommand -f -a {} -d {:?}", command.name, command.short)
            .expect("writing to a string");
        let seen = format!("__fish_seen_subcommand_from {}", command.name);
        for child in command.children {
            writeln!(out, "complete -c {program} -n {seen:?} -f -a {} -d {:?}", child.name, child.short)
                .expect("writing to a string");
        }
        for flag in command.flags.iter().chain(command.children.iter().flat_map(|child| child.flags)) {
            writeln!(out, "complete -c {program} -n {seen:?} -l {} -d {:?}", flag.name, flag.help).expect("writing to a string");
        }
    }
    out
}

fn powershell<R>(program: &str, root: &Command<R>) -> String {
    let mut table = String::new();
    for (path, next) in rows(root) {
        writeln!(table, "    '{path}' = '{}'", next.join(" ")).expect("writing to a string");
    }
    format!(
        "Register-ArgumentCompleter -Native -CommandName '{program}' -ScriptBlock {{
  param($word, $line, $position)
  $next = @{{
{table}  }}
  $path = ''
  foreach ($element in ($line.CommandElements | Select-Object -Skip 1)) {{
    if ($element.Extent.EndOffset -ge $position) {{ break }}
    $longer = \"$path $element\".Trim()
    if ($next.ContainsKey($longer)) {{ $path = $longer }}
  }}
  $next[$path] -split ' ' | Where-Object {{ $_ -like \"$word*\" }} | ForEach-Object {{
    [System.Management.Automation.CompletionResult]::new($_, $_, 'ParameterValue', $_)
  }}
}}
"
    )
}
