// Bundles the UI into a folder: `node build.js dist`. The same sources always give the same bytes.
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const project = fileURLToPath(new URL('.', import.meta.url));
const LICENCES_ALLOWED = ['MIT', 'Apache-2.0', 'ISC', 'BSD-3-Clause', 'BlueOak-1.0.0'];

/**
 * Returns the licence texts of the bundled packages. Throws if a licence is not among the allowed ones.
 * @param {string[]} inputs paths of all bundled files
 */
function licences(inputs) {
  const folders = inputs.flatMap((path) => /^.*node_modules\/(@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? []);
  const texts = [...new Set(folders)].sort().map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(project, folder, 'package.json'), 'utf8'));
    if (!LICENCES_ALLOWED.includes(license)) throw new Error(`${name} has the licence ${license}; use another package`);
    const files = readdirSync(join(project, folder)).filter((file) => /^(licen[cs]e|notice)/i.test(file));
    const contents = files.sort().map((file) => readFileSync(join(project, folder, file), 'utf8').trim());
    if (files.length === 0) contents.push('The package has no licence file. The standard text of its licence applies.');
    return [`== ${name} ${version} (${license})`, ...contents].join('\n\n');
  });
  return `${texts.join('\n\n')}\n`;
}

if (!process.argv[2]) throw new Error('usage: node build.js FOLDER');
const folder = resolve(process.argv[2]);
const { outputFiles, metafile } = await build({
  absWorkingDir: project,
  entryPoints: ['src/main.tsx'],
  outdir: 'dist',
  bundle: true,
  splitting: true,
  format: 'esm',
  target: ['es2022', 'chrome111', 'firefox115', 'safari16.4'],
  minify: true,
  legalComments: 'none',
  metafile: true,
  write: false,
});
const files = new Map(outputFiles.map((file) => [basename(file.path), file.text]));
files.set('index.html', readFileSync(join(project, 'src/index.html'), 'utf8'));
files.set('licences.txt', licences(Object.keys(metafile.inputs)));

// Files that are equal stay untouched, because Cargo builds the binary again after each change of a file's time.
mkdirSync(folder, { recursive: true });
const present = readdirSync(folder);
for (const name of present) {
  if (!files.has(name) && /\.(js|css)$/.test(name)) rmSync(join(folder, name));
}
for (const [name, text] of files) {
  const path = join(folder, name);
  if (!present.includes(name) || readFileSync(path, 'utf8') !== text) writeFileSync(path, text);
}
