// The colour codes of terminals in a log line. Other escape sequences stay in the text.

export interface Piece {
  text: string;
  /** Classes of the style sheet, separated by blanks. */
  look: string;
}

type Style = Partial<Record<'color' | 'weight' | 'slant' | 'line', string>>;

// biome-ignore lint/suspicious/noControlCharactersInRegex: the codes begin with ESC
const CODES = /\x1b\[([\d;:]*)m/;
/** The bits of an index are red, green and blue. White is the page's colour for text. */
const COLORS = ['grey', 'red', 'green', 'yellow', 'blue', 'magenta', 'cyan', ''];
/** Backgrounds and hidden text are left out, so that each line stays readable. */
const STYLES: Record<number, Style> = {
  0: { color: '', weight: '', slant: '', line: '' },
  1: { weight: 'bold' },
  2: { weight: 'faint' },
  3: { slant: 'italic' },
  4: { line: 'underline' },
  22: { weight: '' },
  23: { slant: '' },
  24: { line: '' },
  39: { color: '' },
};

function nearest(rgb: number[]): string | undefined {
  return COLORS[rgb.reduce((bits, part, index) => bits + (part > Math.max(...rgb) / 2 ? 1 << index : 0), 0)];
}

/** Takes the arguments of a colour of 8 or 24 bits from the list. */
function takeColor(codes: number[]): string | undefined {
  if (codes.shift() === 2) return nearest(codes.splice(0, 3));
  const index = codes.shift() ?? 0;
  if (index < 16) return COLORS[index % 8];
  return index >= 232 ? 'grey' : nearest([36, 6, 1].map((size) => Math.floor((index - 16) / size) % 6));
}

function apply(style: Style, codes: number[]): void {
  for (let code = codes.shift(); code !== undefined; code = codes.shift()) {
    if (code === 38) style.color = takeColor(codes);
    else if (code === 48 || code === 58) takeColor(codes);
    else if ((code >= 30 && code <= 37) || (code >= 90 && code <= 97)) style.color = COLORS[code % 10];
    else Object.assign(style, STYLES[code]);
  }
}

export function piecesOf(line: string): Piece[] {
  const style: Style = {};
  const pieces: Piece[] = [];
  for (const [index, text] of line.split(CODES).entries()) {
    if (index % 2 === 1) apply(style, text.split(/;|:+/).map(Number));
    else if (text)
      pieces.push({
        text,
        look: Object.values(style)
          .flatMap((name) => (name ? `ansi-${name}` : []))
          .join(' '),
      });
  }
  return pieces;
}
