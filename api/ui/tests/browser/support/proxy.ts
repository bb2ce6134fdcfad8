// A reverse proxy that serves a node below a path prefix. With TRINE_UI_DIR, it serves that bundle instead of the node's.
import { readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { connect } from 'node:net';
import { extname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { freePorts, type Node } from './nodes';

const FOLDER = process.env.TRINE_UI_DIR;
const TYPES: Record<string, string> = { '.js': 'text/javascript', '.css': 'text/css', '.txt': 'text/plain' };

/** Answers from the folder if the request is for a page or an asset. The node's own headers stay, such as its policy. */
function replaced(path: string, answer: IncomingMessage, response: ServerResponse): boolean {
  const asset = /^\/ui\/assets\/([\w.-]+)$/.exec(path)?.[1];
  const isPage = answer.statusCode === 200 && answer.headers['content-type']?.startsWith('text/html');
  if (!FOLDER || !(asset || isPage)) return false;
  const base = '../'.repeat(path.split('/').length - 2) || './';
  const text = readFileSync(join(FOLDER, asset ?? 'index.html'), 'utf8');
  response.setHeader('content-type', TYPES[extname(asset ?? '')] ?? 'text/html');
  response.setHeader('content-security-policy', answer.headers['content-security-policy'] ?? '');
  response.setHeader('content-encoding', 'gzip');
  response.end(gzipSync(asset ? text : text.replace('<base href="./">', `<base href="${base}">`)));
  answer.resume();
  return true;
}

/** Returns the node's address behind the proxy. The proxy ends with the test process. */
export function proxied(node: Node, prefix: string): string {
  const server = createServer((asked, response) => {
    if (!asked.url?.startsWith(`${prefix}/`)) return response.writeHead(404).end();
    const path = asked.url.slice(prefix.length);
    const passed = request(node.url + path, { method: asked.method, headers: asked.headers }, (answer) => {
      if (replaced(new URL(node.url + path).pathname, answer, response)) return;
      answer.on('error', () => response.destroy()).pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
    });
    response.on('close', () => passed.destroy());
    return asked.pipe(passed.on('error', () => response.destroy()));
  });
  server.on('upgrade', (asked, socket) => {
    const passed = connect(node.port, '127.0.0.1');
    const headers = Object.entries(asked.headers).map(([name, value]) => `${name}: ${value}\r\n`);
    passed.write(`GET ${asked.url?.slice(prefix.length)} HTTP/1.1\r\n${headers.join('')}\r\n`);
    socket
      .on('error', () => passed.destroy())
      .pipe(passed.on('error', () => socket.destroy()))
      .pipe(socket);
  });
  const port = freePorts();
  server.listen(port, '127.0.0.1').unref();
  return `http://127.0.0.1:${port}${prefix}`;
}

/** Returns the address under which the browser sees a node. */
export const addressOf = (node: Node): string => (FOLDER ? proxied(node, '') : node.url);
