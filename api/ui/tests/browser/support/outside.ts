// The corpora outside of the repository, by the rules of chaos-tests/samples/src/outside.rs.
import { appendFileSync, existsSync } from 'node:fs';
import { resolve } from 'node:path';

/** Returns a path in the corpora. Without them, it notes what the caller does `otherwise`. */
export function outside(path: string, otherwise: string): string | undefined {
  const shared = process.env.TRINE_SHARED;
  const found = resolve(shared ?? '../shared', path);
  if (shared !== '' && existsSync(found)) return found;
  if (shared) throw new Error(`${found} does not exist; set TRINE_SHARED to the folder with the corpora`);
  appendFileSync(process.env.TRINE_LEFT_OUT ?? process.stderr.fd, `${path}: ${otherwise}\n`);
  return undefined;
}
