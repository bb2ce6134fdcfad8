// One pod.

export function PodPage() {
  return <h1>Pod</h1>;
}
