// Choices that the browser keeps. Each one is a data attribute of the document.
const NAMES = ['theme', 'shortcuts'] as const;
const { dataset } = document.documentElement;

export function restorePreferences(): void {
  try {
    for (const name of NAMES) {
      const value = localStorage.getItem(`trine.${name}`);
      if (value) dataset[name] = value;
    }
  } catch {
    // Browsers that block storage get the defaults.
  }
}

function prefer(name: (typeof NAMES)[number], value: string): void {
  dataset[name] = value;
  try {
    localStorage.setItem(`trine.${name}`, value);
  } catch {
    // The choice then lasts until the page is loaded again.
  }
}

/** The system's theme applies until the user chooses one. */
export function switchTheme(): void {
  const isDark = dataset.theme ? dataset.theme === 'dark' : matchMedia('(prefers-color-scheme: dark)').matches;
  prefer('theme', isDark ? 'light' : 'dark');
}

/** Speech input types single letters by accident, so the shortcuts can be switched off. */
export const wantsShortcuts = (): boolean => dataset.shortcuts !== 'off';
export const switchShortcuts = (): void => prefer('shortcuts', wantsShortcuts() ? 'off' : 'on');
