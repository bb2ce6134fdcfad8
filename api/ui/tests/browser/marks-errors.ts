// The speed mark of the page Errors. `marks.ts` runs it.
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import type { Page } from 'playwright-core';
import { loaded } from './real/errors-made-up';
import { card, visit } from './support/browser';
import { numbered } from './support/data';
import { pushThrown, type Thrown, wordOf } from './support/exceptions';
import { cellsOf } from './support/figures';
import { startNode } from './support/nodes';
import { addressOf } from './support/proxy';

const PODS = 5000;
const SERVICES = 100;
/** Each pod has so many exceptions. All but the last have an id in their message. */
const PER_POD = 4;
const FRAMES = numbered('    at handler (/srv/app/routes/orders.js), line', 20).join('\n');

function exceptionsOfPod(pod: number): Thrown[] {
  const service = `service-${wordOf(pod % SERVICES)}`;
  return Array.from({ length: PER_POD }, (_, index) => {
    const id = pod * PER_POD + index;
    const [type, message] =
      index < PER_POD - 1 ? [`Lost${wordOf(index)}Error`, `order ${id} is lost`] : ['TypeError', 'cart is undefined'];
    return {
      resource: { 'service.name': service, 'k8s.pod.name': `${service}-${pod}`, 'k8s.namespace.name': 'shop' },
      timeMs: Date.now() - 300_000 - id * 50,
      type,
      message,
      stack: `${type}: ${message}\n${FRAMES}`,
      traceId: randomBytes(16).toString('hex'),
    };
  });
}

/** Returns the times until the first rows. Each exception is in a span and in a line. */
export async function errorsOfManyPodsMs(
  runs: number,
  drawnMs: (page: Page, path: string, selector: string) => Promise<number>,
): Promise<number[]> {
  const node = await startNode([]);
  const all = Array.from({ length: PODS }, (_, pod) => exceptionsOfPod(pod)).flat();
  for (const signal of ['spans', 'logs'] as const) await pushThrown(node, 'default', signal, all);
  const timesMs: number[] = [];
  await visit(addressOf(node), async (page) => {
    for (let run = 0; run < runs; run += 1) {
      timesMs.push(await drawnMs(page, 'ui/errors?tenant=default', '.error-table tbody tr'));
      await loaded(page);
    }
    const counts = (await cellsOf(card(page, 'Groups of exceptions'))).map(([, count]) => count);
    assert.deepEqual(new Set(counts), new Set([String(PODS / SERVICES)]));
  });
  await node.kill();
  return timesMs;
}
