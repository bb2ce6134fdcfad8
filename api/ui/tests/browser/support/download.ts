// Files that a page saves.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Page } from 'playwright-core';
import { button } from './browser';
import { scratch } from './nodes';

export async function download(page: Page, format: string): Promise<{ path: string; text: string }> {
  const [file] = await Promise.all([page.waitForEvent('download'), button(page, `Download as ${format}`).click()]);
  const path = join(scratch, file.suggestedFilename());
  await file.saveAs(path);
  return { path, text: readFileSync(path, 'utf8') };
}
