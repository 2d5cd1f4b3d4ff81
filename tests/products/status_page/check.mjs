// check.mjs URL OUT SAYS...     opens the status page in a real browser, in light and in dark, and keeps pictures of it in OUT.
//
// Fails when the page lacks one of the texts SAYS, asks for anything else than itself, runs off a narrow screen, or breaks a rule for
// screen readers, keyboards or contrast (WCAG 2.2 AA, as axe-core judges it).
import axe from 'axe-core';
import { chromium } from 'playwright-core';

const [url, out, ...says] = process.argv.slice(2);
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] });
const faults = [];
for (const colorScheme of ['light', 'dark']) {
  // The page's own policy allows no scripts, and the judge is one.
  const context = await browser.newContext({ colorScheme, bypassCSP: true, viewport: { width: 1200, height: 500 } });
  const page = await context.newPage();
  const asked = [];
  page.on('request', (request) => asked.push(request.url()));
  await page.goto(url);
  const text = await page.innerText('body');
  faults.push(...says.filter((wanted) => !text.includes(wanted)).map((wanted) => `${colorScheme}: the page does not say "${wanted}":\n${text}`));
  await page.screenshot({ path: `${out}/status-page-${colorScheme}.png`, fullPage: true });
  await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => globalThis.axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice'] }));
  faults.push(...violations.map((rule) => `${colorScheme}: ${rule.help}: ${rule.nodes.map((node) => node.html).join(' ')}`));
  await page.setViewportSize({ width: 360, height: 640 });
  if (await page.evaluate(() => document.documentElement.scrollWidth > innerWidth)) faults.push(`${colorScheme}: the page is wider than a phone`);
  faults.push(...asked.filter((other) => other !== url).map((other) => `${colorScheme}: the page asks for ${other}`));
  await context.close();
}
await browser.close();
faults.forEach((fault) => console.error(fault));
process.exitCode = faults.length > 0 ? 1 : 0;
