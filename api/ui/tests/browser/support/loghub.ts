// Eight of loghub's files, and an agent that reads them.
import { readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { BINARY, Program, scratch } from './nodes';
import { outside } from './outside';

/** Only Proxifier's lines end without a carriage return. */
const JOBS = ['Apache', 'BGL', 'HDFS', 'Hadoop', 'Linux', 'OpenSSH', 'Proxifier', 'Zookeeper'];

function madeUpFile(job: string): string {
  const texts = ['Failed password for root from', 'FATAL lost the connection to', 'INFO accepted a request from'];
  const lines = Array.from(
    { length: 2000 },
    (_, index) => `${job}[${index}]: ${texts[index % 3]} 10.0.0.${index % 250}`,
  );
  const path = join(scratch, `${job}_2k.log`);
  writeFileSync(path, lines.join(job === 'Proxifier' ? '\n' : '\r\n'));
  return path;
}

/** Returns the paths of the files. Without the corpora, they are made up. */
export function loghubFiles(): string[] {
  const folder = outside('data/loghub', 'used made-up logs in the browser');
  return JOBS.map((job) => (folder ? join(folder, `${job}_2k.log`) : madeUpFile(job)));
}

/** Returns the label `job` of a file's lines, such as `Apache`. */
export const jobOf = (path: string): string => basename(path, '_2k.log');

/** Returns the lines that the agent sends. It keeps carriage returns, and holds back a last line without a line feed. */
export const linesOf = (path: string): string[] => readFileSync(path, 'utf8').split('\n').slice(0, -1);

export function startAgent(files: string[], nodeUrl: string, tenant: string): Program {
  const agent = new Program('agent');
  const targets = files.map((path) => ({ labels: { job: jobOf(path), __path__: path } }));
  const config = { scrape_configs: [{ job_name: 'loghub', static_configs: targets }] };
  writeFileSync(join(agent.folder, 'config.yml'), JSON.stringify(config));
  const flags = ['--config', 'config.yml', '--state-dir', 'state', '--listen', 'off'];
  agent.launch([BINARY, 'agent', '--url', nodeUrl, '--tenant', tenant, ...flags]);
  return agent;
}
