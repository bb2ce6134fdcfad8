# Completions of trine for bash. The program quotes the candidates.
_trine() {
  mapfile -t COMPREPLY < <("${1/#\~/$HOME}" shell-candidates -- "${COMP_LINE:0:COMP_POINT}" "$2" 2>/dev/null)
  if [[ ${#COMPREPLY[@]} == 1 && ${COMPREPLY[0]} == */ ]]; then
    compopt -o nospace 2>/dev/null
  fi
  return 0
}
complete -F _trine trine
