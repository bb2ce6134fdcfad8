// Colours of series and services. Each one is readable on the light and on the dark page.
const PALETTE = [
  '#4f7df3',
  '#18a884',
  '#e5932b',
  '#a568e6',
  '#22a7cc',
  '#d965a9',
  '#8aa62c',
  '#b5794e',
  '#7480c2',
  '#c9a90f',
];

export const RED = '#e5484d';
export const GREY = '#8591a1';

export const colorAt = (index: number): string => PALETTE[index % PALETTE.length] ?? GREY;
