/**
 * Loads tap without its async hook. The hook follows every promise until it is collected, only to tell which test has caused an
 * uncaught error. Here, such an error fails the newest test.
 */
import asyncHooks from 'node:async_hooks';
import { syncBuiltinESMExports } from 'node:module';
import type { Test } from 'tap';

const { createHook } = asyncHooks;
const idleHook: asyncHooks.AsyncHook = { enable: () => idleHook, disable: () => idleHook };
asyncHooks.createHook = () => idleHook;
syncBuiltinESMExports();
const { default: t } = await import('tap');
asyncHooks.createHook = createHook;
syncBuiltinESMExports();

let newest: Test = t;
t.beforeEach((test) => {
  newest = test;
});
// A test that has ended passes the error to its parent.
const fail = (error: unknown) => newest.threw(error instanceof Error ? error : new Error(String(error)));
process.on('uncaughtException', fail).on('unhandledRejection', fail);
