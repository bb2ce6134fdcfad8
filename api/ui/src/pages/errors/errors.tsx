// The exceptions of spans and logs, in groups.

export function ErrorsPage() {
  return <h1>Errors</h1>;
}
