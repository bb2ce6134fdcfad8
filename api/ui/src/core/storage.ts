// Values that this browser keeps. A browser that blocks storage keeps nothing, and the pages work without it.

export function readStored(key: string): string | null {
  try {
    return localStorage.getItem(key);
  } catch {
    return null;
  }
}

/** A damaged list reads as an empty one. */
export function readStoredList<T>(key: string, isValid: (item: T) => boolean): T[] {
  try {
    return JSON.parse(readStored(key) ?? '[]').filter(isValid);
  } catch {
    return [];
  }
}

export function writeStored(key: string, value: string | object[]): void {
  try {
    localStorage.setItem(key, typeof value === 'string' ? value : JSON.stringify(value));
  } catch {
    // The storage is blocked or full.
  }
}
