export { chromium, type Page } from 'playwright-core';
