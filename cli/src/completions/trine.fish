# Completions of trine for fish. The shell quotes the candidates.
function __trine_candidates
    set -l program (commandline -opc)[1]
    set -l line (commandline -pc | string collect)
    $program shell-candidates -- "$line" 2>/dev/null
end
complete --command trine --no-files --arguments '(__trine_candidates)'
