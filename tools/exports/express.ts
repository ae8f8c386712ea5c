export { default as express } from 'express';
export { type Options, rateLimit } from 'express-rate-limit';
