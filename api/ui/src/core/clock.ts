// The node's clock. The browser's own clock may be wrong, so only its steady timer is used.
let offsetMs = 0;

/** Notes the time that the node has just reported. */
export function setClock(nodeMs: number): void {
  offsetMs = nodeMs - performance.now();
}

export const nowMs = (): number => Math.round(performance.now() + offsetMs);
