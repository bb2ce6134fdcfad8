// Explain on the instrumented services, with a delay between them, an exception, and a busy loop in each.
import assert from 'node:assert/strict';
import { createServer, request, type Server } from 'node:http';
import { after, before, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Apps, call, quietSecondMs, startApps } from '../support/apps';
import { address, card, looksRight, sees, visit } from '../support/browser';
import { freePorts, type Node, type Program, startNode, trine } from '../support/nodes';
import { addressOf } from '../support/proxy';

/** The shortest range that Explain takes. */
const PHASE_MS = 10_000;
const REQUEST_INTERVAL_MS = 100;
const FAULT_MS = 150;

export function realExplainTests(): void {
  let [node, apps, programs, link] = [] as unknown as [Node, Apps, Program[], Server];
  let delayMs = 0;
  let sentCount = 0;
  let baseline: string[];

  /** The network between the two services. */
  const startLink = (shelfUrl: string) => {
    const port = freePorts();
    link = createServer(async (asked, response) => {
      await sleep(delayMs);
      const passed = request(shelfUrl + asked.url, { headers: asked.headers }, (answer) =>
        answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers)),
      );
      passed.on('error', () => response.destroy()).end();
    }).listen(port, '127.0.0.1');
    return `http://127.0.0.1:${port}`;
  };

  /** Sends requests for one phase, waits for their spans, and returns its start and end. */
  const play = async (pathOf: (index: number) => string) => {
    const startMs = await quietSecondMs();
    for (let index = 0; Date.now() < startMs + PHASE_MS; index++, sentCount++)
      await Promise.all([call(apps.front, pathOf(index)), sleep(REQUEST_INTERVAL_MS)]);
    const endMs = await quietSecondMs();
    await node.until('the spans of both services', async () => {
      const params = new URLSearchParams({ q: '{ kind = server } | count_over_time()', since: '10m' });
      const answer = await fetch(`${node.url}/api/metrics/query?${params}`, { headers: { 'x-scope-orgid': 'apps' } });
      return (await answer.json()).series?.[0]?.value === 2 * sentCount;
    });
    return [startMs, endMs].map((ms) => new Date(ms).toISOString());
  };
  const book = (index: number) => `/books/${1 + (index % 100)}`;

  const explain = async ([start = '', end = '']: string[]) => {
    const [from = '', to = ''] = baseline;
    const subject = ['--url', node.url, '--tenant', 'apps', '--service', apps.front.name];
    const times = ['--start', start, '--end', end, '--baseline-start', from, '--baseline-end', to];
    return (await trine('explain', ...subject, ...times, '--plots', '0')).stdout;
  };

  before(async () => {
    node = await startNode(['cluster.shards=2']);
    ({ apps, programs } = await startApps('stable', node.url, 'apps', startLink));
    baseline = await play(book);
  });
  after(async () => {
    link.close();
    for (const program of [...programs, node]) await program.kill();
  });

  it('blames the callee for a delay between the services, and draws the way to it', async () => {
    delayMs = FAULT_MS;
    const [from = '', to = ''] = await play(book);
    delayMs = 0;
    const text = await explain([from, to]);
    assert.match(text, /^verdict .* traces of front-stable.* took over /m);
    assert.match(text, /^suspects +shelf-stable$/m);
    assert.match(text, /calls from front-stable to shelf-stable wait 1\d\d ms/);
    await visit(addressOf(node), async (page) => {
      await page.goto(address('ui/explain', { tenant: 'apps', service: apps.front.name, from, to }));
      const paths = page.getByRole('figure', { name: 'Paths from the subject to the suspects' });
      await sees(paths, 'Suspect 1: its calls wait between the services');
      assert.deepEqual(await paths.getByRole('link').allInnerTexts(), [apps.front.name, apps.shelf.name]);
      assert.equal(await paths.getByRole('img', { name: /^Before and during/ }).count(), 2);
      await sees(card(page, 'Verdict'), 'took over');
      await looksRight(page, 'explain-delay');
    });
  });

  it('quotes the exception of the service in which failures begin', async () => {
    const text = await explain(await play((index) => (index % 3 ? book(index) : '/books/404')));
    assert.match(text, /^suspect 1 shelf-stable: failures begin in it$/m);
    assert.match(text, /KeyError: 'no shelf for book 404'/);
  });

  for (const service of ['shelf', 'front'])
    it(`finds a busy loop in ${service}`, async () => {
      const text = await explain(await play((index) => `${book(index)}?${service}_busy_ms=${FAULT_MS}`));
      assert.match(text, new RegExp(`^suspect 1 ${service}-stable: `, 'm'));
      assert.match(text, new RegExp(`^spans +${service}-stable .* spends more time outside its calls`, 'm'));
    });
}
