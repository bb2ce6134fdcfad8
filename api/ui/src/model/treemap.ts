// Rectangles that fill a box, with areas in proportion to their shares.

export interface Box {
  left: number;
  top: number;
  width: number;
  height: number;
}

export const sumOfShares = (items: { share: number }[]): number => items.reduce((sum, { share }) => sum + share, 0);

/** Cuts the longer side into two parts of about equal weight, and repeats that. All shares must be above 0. */
export function treemap<T extends { share: number }>(items: T[], box: Box): [T, Box][] {
  if (items.length < 2) return items.map((item) => [item, box]);
  const partBefore = (index: number) => sumOfShares(items.slice(0, index)) / sumOfShares(items);
  let cut = 1;
  while (cut < items.length - 1 && partBefore(cut) + partBefore(cut + 1) < 1) cut += 1;
  const [start, side] = box.width >= box.height ? (['left', 'width'] as const) : (['top', 'height'] as const);
  const length = box[side] * partBefore(cut);
  return [
    ...treemap(items.slice(0, cut), { ...box, [side]: length }),
    ...treemap(items.slice(cut), { ...box, [start]: box[start] + length, [side]: box[side] - length }),
  ];
}
