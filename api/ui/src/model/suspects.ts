// The paths from a subject to its suspects as one tree, and the points of a small graph.

export interface Branch {
  service: string;
  /** Position of the suspect that this service is, or -1. */
  suspect: number;
  below: Branch[];
}

/** Joins the paths where they begin alike. Each ends in its suspect. */
export function treeOf(paths: string[][]): Branch[] {
  const roots: Branch[] = [];
  paths.forEach((path, suspect) => {
    let level = roots;
    path.forEach((service, depth) => {
      const branch = level.find((known) => known.service === service) ?? { service, suspect: -1, below: [] };
      if (!level.includes(branch)) level.push(branch);
      if (depth === path.length - 1) branch.suspect = suspect;
      level = branch.below;
    });
  });
  return roots;
}

/** The points of an SVG line for the steps from `from` up to `to`, in a box of 100 by 100 that starts at zero. */
export function pointsOf(values: (number | null)[], from: number, to: number): string {
  const known = values.filter((value) => value !== null);
  const [min, max] = [Math.min(0, ...known), Math.max(0, ...known)];
  const point = (value: number, step: number) =>
    `${((100 * step) / Math.max(1, values.length - 1)).toFixed(1)},${(100 - (100 * (value - min)) / (max - min || 1)).toFixed(1)}`;
  return values
    .flatMap((value, step) => (value === null || step < from || step >= to ? [] : [point(value, step)]))
    .join(' ');
}
