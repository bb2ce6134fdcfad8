// JWTs of a real provider: their algorithms, and a Prometheus that writes with them through the provider's troubles.
import assert from 'node:assert/strict';
import { renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { freePorts, Program, until } from './support/nodes';
import { type Company, startCompany } from './support/provider';

/** Length of the provider's outage, in scrapes of one second. */
const OUTAGE_S = Number(process.env.TRINE_OUTAGE_S ?? 20);

export function serviceAccountsTests(): void {
  let company: Company;
  const prometheus = new Program('prometheus');
  before(async () => {
    company = await startCompany(async () => {});
    await company.admin(
      'admin grant set agent --issuer company --claim sub=agent --scope ingest --scope read --tenant prod',
    );
  });
  after(() => Promise.all([...company.nodes, company.provider, prometheus].map((program) => program.kill())));

  /** Returns the times of the samples that a server has. */
  async function times(url: string, jwt = ''): Promise<number[]> {
    const answer = await fetch(`${url}/api/v1/query?query=up[1h]`, { headers: { authorization: `Bearer ${jwt}` } });
    if (!answer.ok) throw new Error(await answer.text());
    return ((await answer.json()).data.result[0]?.values ?? []).map(([time]: [number]) => time);
  }

  it('accepts each algorithm', async () => {
    for (const algorithm of ['RS256', 'PS256', 'ES256', 'ES384']) {
      const jwt = await company.provider.jwt(algorithm);
      assert.equal(JSON.parse(Buffer.from(jwt.split('.')[0] ?? '', 'base64url').toString()).alg, algorithm);
      assert.deepEqual(await times(company.nodes[0].url, jwt), []);
      await assert.rejects(times(company.nodes[0].url, `${jwt.slice(0, -8)}AAAAAAAA`), /wrong signature/);
    }
  });

  it('loses no sample of Prometheus through new keys, an outage of the provider and a restart', async () => {
    const [, written, other] = company.nodes;
    const [file, at] = [join(prometheus.folder, 'jwt'), `127.0.0.1:${freePorts()}`];
    const renewJwt = async () => {
      const jwt = await company.provider.jwt('RS256');
      writeFileSync(`${file}.new`, jwt);
      renameSync(`${file}.new`, file);
      return jwt;
    };
    let jwt = await renewJwt();
    const config = {
      global: { scrape_interval: '1s' },
      scrape_configs: [{ job_name: 'self', static_configs: [{ targets: [at] }] }],
      remote_write: [
        {
          url: `${written.url}/api/v1/write`,
          authorization: { credentials_file: file },
          queue_config: { batch_send_deadline: '1s' },
        },
      ],
    };
    writeFileSync(join(prometheus.folder, 'prometheus.yml'), JSON.stringify(config));
    prometheus.launch([
      'prometheus',
      '--config.file=prometheus.yml',
      '--storage.tsdb.path=data',
      `--web.listen-address=${at}`,
    ]);
    const scrape = async (count: number) => {
      let known = await until('Prometheus', () => times(`http://${at}`));
      for (const end = known.length + count; known.length < end;)
        known =
          (await until('a scrape', () => times(`http://${at}`).then((now) => now.length > known.length && now))) ||
          known;
      return known;
    };
    const hasAll = async () => {
      const scraped = await scrape(3);
      await prometheus.until('all samples', async () => {
        const stored = await times(other.url, jwt);
        return scraped.every((time) => stored.includes(time));
      });
    };
    await hasAll();
    await company.provider.restart({ hasNewKeys: true });
    jwt = await renewJwt();
    await hasAll();

    await company.provider.kill();
    await scrape(OUTAGE_S / 2);
    await hasAll();
    await written.kill();
    await written.start().ready();
    await assert.rejects(times(written.url, jwt), /keys of the issuer .* are not available/);
    await scrape(OUTAGE_S / 2);
    await company.provider.restart();
    await hasAll();
    const metrics = await (await fetch(`http://${at}/metrics`)).text();
    assert.match(metrics, /^prometheus_remote_storage_samples_failed_total.* 0$/m);
  });
}
