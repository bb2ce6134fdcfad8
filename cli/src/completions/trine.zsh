#compdef trine
# Completions of trine for zsh. The shell quotes the candidates.
_trine() {
  local line value
  local -a values folders
  for line in ${(f)"$("${words[1]/#\~/$HOME}" shell-candidates -- "${(j: :)words[1,CURRENT-1]} $words[CURRENT]" 2>/dev/null)"}; do
    value=${${${line%%$'\t'*}//\\/\\\\}//:/\\:}
    if [[ $line == *$'\t'* ]]; then
      values+=("$value:${line#*$'\t'}")
    elif [[ $line == */ ]]; then
      folders+=("$value")
    else
      values+=("$value")
    fi
  done
  _describe trine values -- folders -S ''
}
if [[ $funcstack[1] == _trine ]]; then
  _trine "$@"
else
  compdef _trine trine
fi
