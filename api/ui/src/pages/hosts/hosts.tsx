// The lists of hosts and pods.

export function HostsPage() {
  return <h1>Hosts and pods</h1>;
}
