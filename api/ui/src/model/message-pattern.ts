// Patterns of errors' messages. A pattern is the first line of a message, with placeholders for the parts that vary.
import { grouped } from '../core/frame';
import { quoted, regexOf } from '../core/quote';

const ANY_ID = '<_>';
const ANY_WORD = '<*>';
const CUT_MARK = '…';

/** A word with a digit, an `@` or eight digits of hex. A placeholder in a message counts too, so it cannot act as one. */
const ID = String.raw`[\w.@-]*(?:[\d@]|[a-f]{8}|<[_*]>)[\w.@-]*`;
/** Without the lookbehind, a long word would take quadratic time. RE2 has none, and needs none. */
const IDS = new RegExp(String.raw`(?<![\w.@-])${ID}`, 'g');
/** The start that a pattern keeps. It never ends within a placeholder. */
const KEPT = /^(?:<_>|.){0,200}/su;
/** Bytes that are enough for that start. */
const KEPT_BYTES = 1000;
/** Number of messages that must differ in only one word before that word counts as a name. */
export const VARIANTS_MIN = 20;

export function patternOf(message: string): string {
  // This is the white space of RE2.
  const [line = ''] = message.replace(/^[ \t\n\f\r]+/, '').split(/[\r\n]/, 1);
  const masked = line.replace(IDS, ANY_ID);
  const kept = KEPT.exec(masked)?.[0] ?? '';
  return kept === masked ? masked : kept + CUT_MARK;
}

/** Returns a template of LogQL that masks the ids in a label, so that they make no series. It keeps the pattern. */
export function maskingTemplate(label: string): string {
  const firstLine = `regexReplaceAll ${quoted(String.raw`^\s+|[\r\n](?s:.*)`)} .${label} ""`;
  return `{{ regexReplaceAll ${quoted(ID)} (${firstLine}) "${ANY_ID}" | trunc ${KEPT_BYTES} }}`;
}

/** Returns the regular expression for all messages of a pattern. */
export function patternRegex(pattern: string): string {
  if (!pattern) return String.raw`\s*`;
  const isCut = pattern.endsWith(CUT_MARK);
  const pieces = (isCut ? pattern.slice(0, -1) : pattern).split(/(<[_*]>)/);
  const regexOfPiece = (piece: string) => {
    if (piece === ANY_ID) return ID;
    return piece === ANY_WORD ? String.raw`[^ \r\n]+` : regexOf(piece);
  };
  return String.raw`\s*${pieces.map(regexOfPiece).join('')}${isCut ? '(?s:.*)' : String.raw`(?s:[\r\n].*)?`}`;
}

/** Whether the pattern has a placeholder for any word, and so covers other patterns. */
export const isWide = (pattern: string): boolean => pattern.includes(ANY_WORD);

export function covers(wide: string, pattern: string): boolean {
  const wideWords = wide.split(' ');
  const words = pattern.split(' ');
  const fits = (word: string, index: number) => word === words[index] || (word === ANY_WORD && words[index] !== '');
  return wideWords.length === words.length && wideWords.every(fits);
}

/** Returns a function that gives each of these patterns its group. Many that differ in one word become one. */
export function widener(patterns: string[]): (pattern: string) => string {
  let all = [...new Set(patterns)].map((pattern) => pattern.split(' '));
  const wordsMax = all.reduce((max, words) => Math.max(max, words.length), 0);
  for (let index = 0; index < wordsMax && all.length >= VARIANTS_MIN; index += 1) {
    const hide = (word: string, place: number) =>
      place === index && word && !word.endsWith(CUT_MARK) ? ANY_WORD : word;
    const alike = grouped(all, (words) => words.map(hide).join(' '));
    all = [...alike].flatMap(([wide, variants]) => (variants.length >= VARIANTS_MIN ? [wide.split(' ')] : variants));
  }
  const wides = all.map((words) => words.join(' ')).filter(isWide);
  wides.sort((a, b) => b.split(ANY_WORD).length - a.split(ANY_WORD).length);
  return (pattern) => wides.find((wide) => covers(wide, pattern)) ?? pattern;
}
