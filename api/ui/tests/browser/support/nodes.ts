// Real nodes and other programs for the tests. Each one ends with the test process at the latest.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, openSync, readFileSync, rmSync } from 'node:fs';
import { networkInterfaces, tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { promisify } from 'node:util';

/** Longest wait for a condition. Only a failing test on a busy machine gets near it. */
export const PATIENCE_MS = Number(process.env.TRINE_PATIENCE_S ?? 90) * 1000;

export const BINARY = process.env.TRINE_BIN ?? '';
const isIsolated = Object.values(networkInterfaces()).every((addresses) =>
  addresses?.every(({ internal }) => internal),
);
if (!BINARY || !isIsolated) throw new Error('these tests need a network that has only loopback; run .ci/browser');

export const scratch = mkdtempSync(join(tmpdir(), 'trine-browser-'));
const running = new Set<ChildProcess>();
process.on('exit', () => {
  for (const child of running) killGroup(child);
  rmSync(scratch, { recursive: true, force: true, maxRetries: 5 });
});
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

/** `trine dev` may have children of its own. */
function killGroup({ pid }: ChildProcess): void {
  if (pid) process.kill(-pid, 'SIGKILL');
}

let lastPort = 20_000;

/** Returns the first of a hundred ports. They are free, because the tests are alone in their network. */
export function freePorts(): number {
  lastPort += 100;
  return lastPort;
}

/** Repeats a check until it gives a value that is true. An error counts as "not yet". */
export async function until<T>(what: string, check: () => Promise<T> | T): Promise<NonNullable<T>> {
  const endMs = performance.now() + PATIENCE_MS;
  let cause: unknown;
  while (performance.now() < endMs) {
    try {
      const value = await check();
      if (value) return value;
    } catch (error) {
      cause = error;
    }
    await pause(100);
  }
  throw new Error(`waited in vain for ${what}${cause ? `: ${cause}` : ''}`);
}

export const run = promisify(execFile);
export const trine = (...args: string[]) => run(BINARY, args);

/** A process with a folder of its own, in which the file `log` has its output. */
export class Program {
  readonly folder: string;
  private child?: ChildProcess;

  constructor(readonly name: string) {
    this.folder = mkdtempSync(join(scratch, `${name}-`));
  }

  launch([command = '', ...args]: string[], env = process.env): void {
    const log = openSync(join(this.folder, 'log'), 'a');
    const child = spawn(command, args, { cwd: this.folder, env, stdio: ['ignore', log, log], detached: true });
    child.on('exit', () => running.delete(child));
    running.add(child);
    // A program that a failed test has left behind must not keep the process alive.
    child.unref();
    this.child = child;
  }

  /** Waits like `until`, and adds the end of the log to its error. */
  async until(what: string, check: () => unknown): Promise<void> {
    await until(what, check).catch((error) => {
      throw new Error(`${error.message}\n${readFileSync(join(this.folder, 'log'), 'utf8').slice(-3000)}`);
    });
  }

  async kill(): Promise<void> {
    if (!this.child || !running.has(this.child)) return;
    this.child.ref();
    killGroup(this.child);
    await once(this.child, 'exit');
  }

  /** Stops the process without ending it, as a machine that hangs. */
  freeze(): void {
    this.child?.kill('SIGSTOP');
  }
}

export class Node extends Program {
  readonly url: string;

  constructor(
    name: string,
    readonly port: number,
    private readonly args: string[],
  ) {
    super(name);
    this.url = `http://127.0.0.1:${port}`;
  }

  start(): this {
    this.launch([BINARY, ...this.args]);
    return this;
  }

  async ready(): Promise<this> {
    await this.until(`${this.name} to be ready`, async () => (await fetch(`${this.url}/ready`)).ok);
    return this;
  }

  /** Sends a document to the admin API, or reads one. */
  async admin<T>(path: string, document?: object, method = document ? 'POST' : 'GET'): Promise<T> {
    const init = { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(document) };
    const response = await fetch(`${this.url}/admin/v1/${path}`, init);
    if (!response.ok) throw new Error(`${path}: ${response.status} ${await response.text()}`);
    return response.json();
  }

  /** A new cluster refuses changes until its nodes have agreed on their features. */
  async set(settings: Record<string, string>): Promise<void> {
    await until('a change of settings', () => this.admin('settings', { settings }, 'PATCH'));
  }
}

export function devNode(nodesCount: number): Node {
  const port = freePorts();
  return new Node('dev', port, ['dev', '--port', String(port), '--nodes', String(nodesCount)]).start();
}

/** Starts a cluster. `keys` gives more keys of the configuration for each node. */
export async function startCluster(size: number, keys: (index: number) => string[]): Promise<Node[]> {
  const ports = Array.from({ length: size }, freePorts);
  const local = (port: number) => `127.0.0.1:${port}`;
  const closed = ['loki', 'tempo', 'mimir', 'otlp_grpc', 'otlp_http'].map((listener) => `listen.${listener}=`);
  const nodes = ports.map((port, index) => {
    const name = `node-${index + 1}`;
    const args = [
      ...['node', '--node-name', name, '--bootstrap-expect', String(size), '--memory-bytes', '1GiB'],
      ...['--http', local(port), '--rpc', local(port + 1), '--gossip', local(port + 2)],
      ...(size > 1 ? ['--join', ports.map((other) => local(other + 2)).join()] : []),
      ...[...closed, ...keys(index)].flatMap((key) => ['--set', key]),
    ];
    return new Node(name, port, args).start();
  });
  return Promise.all(nodes.map((node) => node.ready()));
}

export async function startNode(keys: string[]): Promise<Node> {
  const [node] = await startCluster(1, () => keys);
  if (!node) throw new Error('no node has started');
  return node;
}
