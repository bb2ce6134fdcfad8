// The checks of axe-core for WCAG 2.1, levels A and AA. The tests put it into the page; the bundle never has it.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import type Axe from 'axe-core';
import type { Page } from 'playwright-core';

declare const axe: typeof Axe;

const SOURCE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');

async function check(): Promise<string[]> {
  const runOnly = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'];
  const results = await axe.run({ runOnly, resultTypes: ['violations'], preload: false });
  return results.violations.map(({ id, nodes }) => {
    const examples = nodes
      .slice(0, 3)
      .map(({ html, any, all, none }) => `\n  ${html.slice(0, 160)}: ${[...any, ...all, ...none][0]?.message}`);
    return `${id} (${nodes.length})${examples.join('')}`;
  });
}

/** Returns one text for each rule that the page breaks, with its first elements. */
export async function violations(page: Page): Promise<string[]> {
  if (await page.evaluate(() => typeof axe === 'undefined')) await page.evaluate(`${SOURCE};0`);
  return page.evaluate(check);
}
