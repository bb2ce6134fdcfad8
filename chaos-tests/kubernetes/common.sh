# shellcheck shell=bash
# The parts of a real Kubernetes for tests. The caller runs in network and PID namespaces of its own, so the ports are free
# and the programs end with it. The current folder gets all files and logs.

tools=$(realpath -m "$(dirname "${BASH_SOURCE[0]}")/../../target/tools")
export PATH="$tools/kubernetes/bin:$tools/kubernetes-node/bin:$tools/containers/usr/bin:$tools/bin:$PATH:/usr/sbin:/sbin"
# No proxy can be reached from the namespaces.
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

AWAIT_SECONDS=120
API_SERVER_TRIES=3

fail() {
  echo "error: $1" >&2
  exit 1
}

# need_programs GROUP PROGRAM…
need_programs() {
  local program
  for program in "${@:2}"; do
    command -v "$program" >/dev/null || fail "$program is missing; run .ci/setup $1"
  done
}

# await WHAT COMMAND…: repeats the command until it succeeds.
await() {
  local deadline=$((SECONDS + AWAIT_SECONDS)) output
  until output=$("${@:2}" 2>&1); do
    [ "$SECONDS" -lt "$deadline" ] || fail "waited $AWAIT_SECONDS s for $1: $output"
    sleep 0.2
  done
}

# spawn NAME COMMAND…: starts a program with the files NAME.log and NAME.pid.
spawn() {
  "${@:2}" >>"$1.log" 2>&1 </dev/null &
  echo $! >"$1.pid"
}

make_key() { openssl ecparam -name prime256v1 -genkey -noout -out "$1.key"; }

# make_certificate NAME SUBJECT [ALTERNATIVE_NAMES]: NAME.key, and NAME.crt from the cluster's authority.
make_certificate() {
  make_key "$1"
  openssl req -new -x509 -key "$1.key" -subj "$2" -CA ca.crt -CAkey ca.key -out "$1.crt" \
    -addext basicConstraints=critical,CA:FALSE ${3:+-addext "subjectAltName=$3"}
}

# make_kubeconfig NAME ADDRESS: NAME.conf for the certificate NAME. Its context is `test`.
make_kubeconfig() {
  cat >"$1.conf" <<END
apiVersion: v1
kind: Config
current-context: test
contexts:
  - name: test
    context: {cluster: test, user: "$1"}
clusters:
  - name: test
    cluster: {server: "https://$2:6443", certificate-authority: "$PWD/ca.crt"}
users:
  - name: "$1"
    user: {client-certificate: "$PWD/$1.crt", client-key: "$PWD/$1.key"}
END
}

# make_credentials ADDRESS SERVICE_RANGE: the authority, the keys of the API server, and admin.conf, which KUBECONFIG then
# names. The range must begin at an address that ends in .0.
make_credentials() {
  make_key ca
  openssl req -new -x509 -key ca.key -subj /CN=trine-test -out ca.crt
  make_key accounts
  # Pods use the first address of the range, and kube-prometheus asks for the name `kubernetes`.
  make_certificate api-server /CN=api-server "IP:$1,IP:${2%.*}.1,IP:127.0.0.1,DNS:kubernetes,DNS:kubernetes.default.svc"
  make_certificate admin /O=system:masters/CN=admin
  make_kubeconfig admin "$1"
  export KUBECONFIG=$PWD/admin.conf KUBECACHEDIR=$PWD/cache
}

start_etcd() {
  # A single member has no peer to wait for before it elects itself.
  spawn etcd etcd --data-dir etcd --unsafe-no-fsync --heartbeat-interval 20 --election-timeout 100 \
    --{listen,advertise}-client-urls=http://127.0.0.1:2379
  await etcd curl -fsS --max-time 5 http://127.0.0.1:2379/health
}

api_server_runs() { kill -0 "$(<api-server.pid)" 2>/dev/null; }

api_server_is_ready_or_gone() {
  ! api_server_runs || curl -sS --fail-with-body --max-time 5 --cacert ca.crt --cert admin.crt --key admin.key \
    https://127.0.0.1:6443/{readyz,api/v1/namespaces/default/services/kubernetes} --fail-early
}

# start_api_server ADDRESS SERVICE_RANGE [FLAG…]: returns once it is ready. The address must not be one of loopback.
start_api_server() {
  # On a busy machine the server can miss a deadline of its own start, and exits.
  for _ in $(seq "$API_SERVER_TRIES"); do
    spawn api-server kube-apiserver --advertise-address="$1" --service-cluster-ip-range="$2" \
      --etcd-servers=http://127.0.0.1:2379 --authorization-mode=Node,RBAC --allow-privileged \
      --client-ca-file=ca.crt --tls-cert-file=api-server.crt --tls-private-key-file=api-server.key \
      --service-account-{,signing-}key-file=accounts.key --service-account-issuer=https://kubernetes.default.svc \
      --service-account-extend-token-expiration=false --kubelet-preferred-address-types=InternalIP \
      --kubelet-client-certificate=admin.crt --kubelet-client-key=admin.key "${@:3}"
    await "the API server" api_server_is_ready_or_gone
    if api_server_runs; then return; fi
  done
  fail "the API server does not start:"$'\n'"$(tail -n 20 api-server.log)"
}

# start_controllers [FLAG…]: returns once pods can be made, which needs the account `default`.
start_controllers() {
  spawn controllers kube-controller-manager --kubeconfig=admin.conf --leader-elect=false --secure-port=0 \
    --root-ca-file=ca.crt --service-account-private-key-file=accounts.key --flex-volume-plugin-dir="$PWD/plugins" "$@"
  await "the controllers" kubectl get serviceaccount default
}

# Makes all settings of the kernel read-only in this mount namespace, but those of its own network.
protect_kernel_settings() {
  mount --bind /proc/sys/net /proc/sys/net
  mount --rbind /proc/sys /proc/sys
  mount -o remount,bind,ro /proc/sys
  mount -o remount,bind,ro /sys
}
