// Choices that the browser keeps. Each one is a data attribute of the document.
import { readStored, writeStored } from '../core/storage';

const NAMES = ['theme', 'shortcuts'] as const;
const { dataset } = document.documentElement;

export function restorePreferences(): void {
  for (const name of NAMES) {
    const value = readStored(`trine.${name}`);
    if (value) dataset[name] = value;
  }
}

function prefer(name: (typeof NAMES)[number], value: string): void {
  dataset[name] = value;
  writeStored(`trine.${name}`, value);
}

/** The system's theme applies until the user chooses one. */
export function switchTheme(): void {
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  prefer('theme', isDark ? 'light' : 'dark');
}

/** Speech input types single letters by accident, so the shortcuts can be switched off. */
export const wantsShortcuts = (): boolean => dataset.shortcuts !== 'off';
export const switchShortcuts = (): void => prefer('shortcuts', wantsShortcuts() ? 'off' : 'on');
