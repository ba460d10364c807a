/*
 * Shell completion scripts. Each runs `quorate completion complete -- WORDS`, which prints one line per candidate (value,
 * tab, description), then `:0` if file names apply or `:4` if not. The shell completes file names itself, because it
 * knows how to quote them. Words are passed as typed and never evaluated.
 */

/**
 * bash splits words at `=` and `:`, so the script joins them again; bash also replaces only the text after the last of
 * these characters. The script does not need the bash-completion package.
 */
const bash = `# bash completion for quorate
_quorate() {
  local line=\${COMP_LINE:0:COMP_POINT} word value files i
  local -a words=() lines=()
  COMPREPLY=()
  for ((i = 0; i <= COMP_CWORD; i++)); do
    if [[ $i -eq 0 || $line == [[:space:]]* ]]; then words+=(''); fi
    line=\${line#"\${line%%[![:space:]]*}"}
    word=\${COMP_WORDS[i]}
    [[ $i -lt $COMP_CWORD ]] || word=$line
    words[\${#words[@]}-1]+=$word
    line=\${line#"$word"}
  done
  word=\${words[\${#words[@]}-1]}
  while IFS= read -r value; do lines+=("$value"); done < <(
    "\${1/#\\~/$HOME}" --format table completion complete -- "\${words[@]:1}" 2>/dev/null
  )
  for value in "\${lines[@]}"; do
    case $value in
      :*) files=$value ;;
      *)
        value=\${value%%$'\\t'*}
        [[ $word != *=* || $COMP_WORDBREAKS != *=* ]] || value=\${value#*=}
        COMPREPLY+=("$value")
        ;;
    esac
  done
  [[ $files != :4 ]] || compopt +o default +o bashdefault 2>/dev/null
}
complete -o bashdefault -o default -F _quorate quorate`;

const zsh = `#compdef quorate
# zsh completion for quorate
_quorate() {
  local -a lines values
  local line
  lines=("\${(@f)$("\${(Q)words[1]/#\\~/$HOME}" --format table completion complete -- "\${(@)words[2,CURRENT-1]}" "$PREFIX" 2>/dev/null)}")
  for line in "\${(@)lines[1,-2]}"; do
    line=\${line//:/\\\\:}
    values+=("\${line/$'\\t'/:}")
  done
  if (( $#values )); then
    _describe -t values 'quorate' values
  elif [[ $lines[-1] == :0 ]]; then
    [[ $PREFIX != --*=* ]] || compset -P 1 '*='
    _files
  fi
}
if [[ $funcstack[1] == _quorate ]]; then
  _quorate "$@"
else
  (( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
  compdef _quorate quorate
fi`;

const fish = `# fish completion for quorate
function __quorate_ask
    set -l words (commandline -opc)
    $words[1] --format table completion complete -- $words[2..-1] (commandline -ct | string collect --allow-empty) 2>/dev/null
end
complete -c quorate -e
complete -c quorate -f -a '(__quorate_ask | string match --invert ":*")'
complete -c quorate -n 'test (__quorate_ask)[1] = :0' -F`;

export const COMPLETION_SCRIPTS: Readonly<Record<string, string>> = { bash, zsh, fish };
