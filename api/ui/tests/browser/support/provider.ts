// The company's provider, and three nodes that trust it behind a round-robin nginx with a prefix.
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { passTo, startNginx } from './nginx';
import { BINARY, freePorts, type Node, Program, run, startCluster, until } from './nodes';

const SCRIPT = resolve('api/ui/tests/browser/support/apps/provider.js');
const MODULE = resolve('target/node-apps/node_modules/oidc-provider/lib/index.js');
export const CLIENT_SECRET = 'secret of the client: 100% +/=';

function newKeys(): object[] {
  const curves = ['P-256', 'P-384'].map((namedCurve) => generateKeyPairSync('ec', { namedCurve }));
  const pairs = [generateKeyPairSync('rsa', { modulusLength: 2048 }), ...curves];
  return pairs.map(({ privateKey }) => ({ ...privateKey.export({ format: 'jwk' }), kid: randomUUID() }));
}

export class Provider extends Program {
  /** For browsers, this host is another site than 127.0.0.1. */
  readonly url = `http://localhost:${freePorts()}`;
  private keys = newKeys();

  constructor(private readonly callback: string) {
    super('provider');
  }

  /** With `conformIdTokenClaims`, only userinfo has the groups. */
  async restart({ conformIdTokenClaims = true, hasNewKeys = false } = {}): Promise<void> {
    await this.kill();
    if (hasNewKeys) this.keys = newKeys();
    const { url, callback, keys } = this;
    const options = { module: MODULE, url, callback, secret: CLIENT_SECRET, keys, conformIdTokenClaims };
    writeFileSync(join(this.folder, 'options.json'), JSON.stringify(options));
    this.launch([process.execPath, SCRIPT, 'options.json']);
    await this.until('the provider', async () => (await fetch(`${url}/jwks`)).ok);
  }

  /** Returns a JWT of the service account `agent`. */
  async jwt(algorithm: string): Promise<string> {
    const body = new URLSearchParams({ grant_type: 'client_credentials', resource: `urn:${algorithm}` });
    const headers = { authorization: `Basic ${btoa('agent:agent')}` };
    const answer = await (await fetch(`${this.url}/token`, { method: 'POST', headers, body })).json();
    if (!answer.access_token) throw new Error(JSON.stringify(answer));
    return answer.access_token;
  }
}

export interface Company {
  provider: Provider;
  nodes: [Node, Node, Node];
  /** The public URL. */
  base: string;
  /** Runs a command as an operator, and returns its output. */
  admin(line: string): Promise<string>;
}

/** `fill` may write without credentials. The provider is not running while the nodes start. */
export async function startCompany(fill: (node: Node) => Promise<void>): Promise<Company> {
  const port = freePorts();
  const base = `http://127.0.0.1:${port}/trine`;
  const provider = new Provider(`${base}/login/callback`);
  const secretFile = join(provider.folder, 'client-secret');
  writeFileSync(secretFile, `${CLIENT_SECRET}\r\n`);
  const nodes = (await startCluster(3, () => [
    'cluster.shards=2',
    `access.issuers.company.url=${provider.url}`,
    'access.issuers.company.audiences=["trine"]',
    'access.sign_in.issuer=company',
    'access.sign_in.client_id=trine',
    `access.sign_in.client_secret_file=${secretFile}`,
    `access.sign_in.public_url=${base}`,
  ])) as Company['nodes'];
  const [first] = nodes;
  await provider.restart();
  const upstream = `upstream nodes { ${nodes.map((node) => `server 127.0.0.1:${node.port} max_fails=0;`).join(' ')} }`;
  await startNginx(passTo('http://nodes/'), '127.0.0.1', { port, upstream });
  await fill(first);
  const operator = { name: 'operator', scopes: ['admin', 'read'], tenants: ['*'] };
  const { token } = await until('a token', () => first.admin<{ token: string }>('tokens', operator));
  const env = { TRINE_URL: first.url, TRINE_TOKEN: token };
  const admin = async (line: string) => (await run(BINARY, line.split(' '), { env })).stdout;
  await first.set({ 'access.mode': 'required' });
  for (const { url } of nodes) {
    await until('required credentials', async () => (await fetch(`${url}/api/v1/labels`)).status === 401);
    await until('the keys', async () => (await fetch(`${url}/login/start`, { redirect: 'manual' })).status === 303);
  }
  return { provider, nodes, base, admin };
}
