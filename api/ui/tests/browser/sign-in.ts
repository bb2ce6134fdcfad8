// The company's sign-in, in the browser and the terminal, and the pages of a restricted reader.
import assert from 'node:assert/strict';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import type { Page } from 'playwright-core';
import { address, button, card, link, looksRight, rows, sees, visit } from './support/browser';
import { pushGauge, pushLines, pushTrace, store } from './support/data';
import { BINARY, type Node, run, scratch, until } from './support/nodes';
import { CLIENT_SECRET, type Company, startCompany } from './support/provider';

const LOGS = address('ui/logs', { tenant: 'prod', q: '{app=~".+"}' });
const TRACE = 'ab'.repeat(16);
const BUTTON = 'Sign in with your company account';

async function fill(node: Node): Promise<void> {
  for (const [index, namespace] of ['shop', 'payroll'].entries()) {
    await pushLines(node, 'prod', { namespace, app: namespace }, [`line of ${namespace}`]);
    await pushGauge(node, 'prod', 'queue_length', [{ namespace }], 3);
    const span = { id: index + 1, parent: index, name: `call ${namespace}`, startMs: 0, endMs: 10 };
    await pushTrace(node, 'prod', TRACE, { 'service.name': namespace, namespace }, [span]);
  }
  const rules = [{ alert: 'LongQueue', expr: 'queue_length > 0' }];
  await store(node, 'prod', 'config/v1/rules/all', { name: 'queues', interval: '2s', rules });
}

async function signIn(page: Page, user: string, path = LOGS): Promise<void> {
  await page.context().clearCookies();
  await page.goto(path);
  await link(page, BUTTON).click();
  await page.getByLabel('User').fill(user);
  await page.keyboard.press('Enter');
}

export function signInTests(): void {
  let company: Company;
  const browse = (test: (page: Page) => Promise<void>, failures = /status of 401/) =>
    visit(company.base, test, { provider: company.provider.url, failures });
  before(async () => {
    company = await startCompany(fill);
    await company.admin('admin grant set ops --issuer company --claim groups=sre --scope admin');
  });
  after(() => Promise.all([...company.nodes, company.provider].map((program) => program.kill())));

  it('lets an admin sign in, add a grant and a restricted token, and sign out', () =>
    browse(async (page) => {
      await page.goto('');
      await link(page, BUTTON).waitFor();
      await looksRight(page, 'sign-in-company');
      await signIn(page, 'sre.1', 'ui/tokens');
      for (const [title, save] of Object.entries({ 'Add or replace a grant': 'Save', 'New token': 'Create' })) {
        const form = card(page, title);
        await form.getByLabel('Name').fill('shop');
        if (save === 'Save') await form.getByLabel('Claims').fill('groups=shop');
        await form.getByLabel('Tenants').fill('prod');
        await form.getByLabel('Only this data').fill('{namespace="shop", app!="a,b"}\n{team="shop"}');
        await form.getByLabel('read').check();
        await button(form, save).click();
      }
      for (const title of ['Grants', 'Tokens']) await sees(card(page, title), 'app!="a,b"} or {team="shop"}');
      await sees(card(page, 'Logins'), 'sre.1@example.org');
      await looksRight(page, 'tokens-grants');
      const [cookie, ...others] = await page.context().cookies(`${company.base}/`);
      assert.deepEqual([cookie?.httpOnly, cookie?.sameSite, cookie?.path, others], [true, 'Lax', '/trine', []]);
      await button(page, 'Sign out').click();
      await link(page, BUTTON).waitFor();
      assert.deepEqual(await page.context().cookies(`${company.base}/`), []);
      assert.equal(await company.admin('admin logins list'), 'nobody is signed in\n');
      const named = /sre\.1@example\.org \(company:sre\.1\).*PUT \/admin\/v1\/grants\/shop/;
      await until('the person in the audit trail', async () => named.test(await company.admin('admin audit')));
    }));

  it('shows a restricted reader only its data, and no page that it may not read', () =>
    browse(async (page) => {
      await signIn(page, 'shop.1');
      await sees(rows(page, 'Lines'), 'line of shop');
      const pages = {
        '': 'LongQueue',
        alerts: 'LongQueue',
        'graph?g0.expr=queue_length&tenant=prod': 'queue_length',
        'ui/traces': 'call shop',
        [`ui/trace/${TRACE}`]: 'call shop',
        'ui/service?service=shop': 'call shop',
        'ui/errors': 'Errors',
        'ui/hosts': 'Hosts',
        'ui/explain?service=shop': 'Compared',
        'ui/views': 'Saved views',
        rules: 'for all data of the tenant',
      };
      for (const [path, text] of Object.entries(pages)) {
        await page.goto(path);
        await sees(page, text);
        await (['', 'alerts'].includes(path)
          ? looksRight(page, `restricted-${path}`)
          : page.waitForLoadState('networkidle'));
        assert.doesNotMatch(await page.locator('body').innerText(), /payroll|Silences|Storage|Alert on this/, path);
      }
    }));

  it('signs in 100 times, with the groups in the ID token and in userinfo', () =>
    browse(async (page) => {
      for (const conformIdTokenClaims of [false, true]) {
        await company.provider.restart({ conformIdTokenClaims });
        for (let count = 0; count < 50; count++) {
          await signIn(page, 'shop.2');
          await sees(rows(page, 'Lines'), 'line of shop');
        }
      }
      assert.equal((await company.admin('admin logins list')).match(/shop\.2@/g)?.length, 10);
    }));

  it('explains a refusal on a page that redirects nowhere', () =>
    browse(async (page) => {
      await signIn(page, 'sales.1');
      await sees(page, /no grant of the issuer "company".*"groups":\["sales"\]/);
      await signIn(page, 'blocked');
      await sees(page, 'access_denied <script>alert(1)</script>');
      const callback = page.waitForRequest(/login\/callback/);
      await signIn(page, 'shop.3');
      const request = await callback;
      await sees(rows(page, 'Lines'), 'line of shop');
      assert.equal((await page.goto(request.url()))?.status(), 400);
      const headers = { cookie: (await request.headerValue('cookie')) ?? '' };
      const reused = await fetch(request.url(), { headers, redirect: 'manual' });
      assert.equal(reused.status, 400);
      assert.match(await reused.text(), /too old or was used before/);
    }, /status of 40[013]/));

  it('keeps the logins of browser and terminal through a rolling restart while the provider is down', () =>
    browse(async (page) => {
      const env = { TRINE_URL: company.base, HOME: join(scratch, 'home') };
      const trine = async (line: string, input = '') => {
        const running = run(BINARY, line.split(' '), { env });
        running.child.stdin?.end(input);
        return (await running).stdout;
      };
      await signIn(page, 'shop.4', 'login/terminal');
      const logInTerminal = async () => {
        await button(page, 'Create a login for my terminal').click();
        return trine('login', `${await page.locator('#login').innerText()}\r\n`);
      };
      const file = /the login is in (.*)/.exec(await logInTerminal())?.[1] ?? '';
      assert.equal(statSync(file).mode & 0o777, 0o600);
      assert.match(await trine('whoami'), /shop\.4@example\.org.*read in prod.*namespace="shop"/s);

      await company.provider.kill();
      for (const node of company.nodes) {
        await node.kill();
        await node.start().ready();
        await page.goto(LOGS);
        await sees(rows(page, 'Lines'), 'line of shop');
        assert.match(await trine('query logql {app=~".+"}'), /^[^\n]*line of shop\n$/);
      }
      await trine('logout');
      await assert.rejects(trine('whoami'), /trine login/);
      await page.goto('login/terminal');
      await logInTerminal();
      await company.admin('admin logins revoke shop.4@example.org');
      await until('the end of the login', () =>
        trine('whoami').then(
          () => false,
          (error) => /has ended/.test(error),
        ),
      );
      await page.goto(LOGS);
      await link(page, BUTTON).waitFor();
    }, /status of (401|503)/));

  it('writes no credential into a log', () => {
    for (const { folder } of company.nodes) {
      const log = readFileSync(join(folder, 'log'), 'utf8');
      assert.ok(!log.includes(CLIENT_SECRET) && !/trine_login_|eyJ|code=/.test(log), log);
    }
  });
}
