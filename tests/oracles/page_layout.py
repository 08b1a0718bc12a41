"""Opens pages in headless Chromium, at the widths of a phone and a desktop, light and dark: page_layout.py PAGE…

Saves the top of each as PAGE-WIDTH-SCHEME.png, and prints a record of what the browser has laid out.
"""

import json
import pathlib
import shutil
import sys

from playwright.sync_api import sync_playwright

PICTURE_HEIGHT = 1010
FLAGS = ["--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"]
MEASURE = """() => {
  const all = selector => [...document.querySelectorAll(selector)];
  const luminance = colour => colour.match(/\\d+/g).slice(0, 3).map(value => ((value / 255 + 0.055) / 1.055) ** 2.4)
    .reduce((sum, value, index) => sum + value * [0.2126, 0.7152, 0.0722][index], 0) + 0.05;
  const paper = luminance(getComputedStyle(document.body).backgroundColor);
  const contrast = element => { const ink = luminance(getComputedStyle(element).color); return Math.max(ink / paper, paper / ink); };
  return {
    overflow: document.documentElement.scrollWidth - innerWidth,
    scrolling_charts: all('.chart').filter(chart => chart.scrollWidth > chart.clientWidth).length,
    is_dark: paper < 0.2,
    contrast: Math.min(...all('p, em, td, th, h2, code').map(contrast)),
    verdict: all('.summary')[0].textContent,
    verdict_bottom: all('.summary')[0].getBoundingClientRect().bottom,
    headings: all('h2, th').map(heading => heading.textContent.trim()),
    commands: all('code').map(code => code.textContent),
    links: all('a[href^=http]').map(link => link.href),
    tiles: all('section .tiles b').map(name => name.textContent),
    injected: all('script, img, link, iframe').length + performance.getEntriesByType('resource').length,
  };
}"""

with sync_playwright() as playwright:
    browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=FLAGS)
    for path in map(pathlib.Path, sys.argv[1:]):
        for width in (375, 1100):
            for scheme in ("light", "dark"):
                page = browser.new_page(viewport={"width": width, "height": 700}, color_scheme=scheme)
                page.goto(path.resolve().as_uri())
                page.screenshot(path=f"{path.with_suffix('')}-{width}-{scheme}.png", full_page=True, clip={"x": 0, "y": 0, "width": width, "height": PICTURE_HEIGHT})
                print(json.dumps({"page": path.stem, "width": width, "scheme": scheme, **page.evaluate(MEASURE)}))
                page.close()
