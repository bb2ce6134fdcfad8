// A real nginx in front of a node. It ends with the test process at the latest.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePorts, scratch, until } from './nodes';

/** The user for `auth_basic_user_file users`. */
export const USER = { username: 'ada', password: 'of-the-proxy' };

/** It is also the beginning of the UI's own routes, `/trine/v1`. */
export const PREFIX = '/trine';

/** The configuration of the manual. A slash after the node's address makes nginx remove the prefix. */
export const passTo = (url: string, host = '$http_host') => `location ${PREFIX}/ {
  proxy_pass ${url};
  proxy_http_version 1.1;
  proxy_set_header Host ${host};
  proxy_set_header X-Forwarded-Proto $scheme;
  proxy_set_header Upgrade $http_upgrade;
  proxy_set_header Connection $http_connection;
  client_max_body_size 100m;
  proxy_read_timeout 15m;
}`;

/**
 * Serves these lines of a `server`, and returns its address. The host is not localhost, because browsers trust that one
 * like HTTPS, and send other headers to it.
 */
export async function startNginx(
  server: string,
  host = 'proxy.test',
  { port = freePorts(), upstream = '' } = {},
): Promise<string> {
  const folder = mkdtempSync(join(scratch, 'nginx-'));
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const config = `daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
    http { access_log off; ${temporary.join(' ')} ${upstream} server { listen 127.0.0.1:${port}; ${server} } }`;
  writeFileSync(join(folder, 'nginx.conf'), config);
  writeFileSync(join(folder, 'users'), `${USER.username}:{PLAIN}${USER.password}\n`);
  const args = ['-e', 'stderr', '-p', folder, '-c', join(folder, 'nginx.conf')];
  const env = { PATH: `${process.env.PATH}:/usr/sbin` };
  const child = spawn('nginx', args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
  process.on('exit', () => child.kill('SIGKILL'));
  await once(child, 'spawn');
  child.unref();
  await until('nginx to answer', async () => (await fetch(`http://127.0.0.1:${port}/`)).text());
  return `http://${host}:${port}`;
}
