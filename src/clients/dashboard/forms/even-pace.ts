/** The service's default is `"pace": "auto"`, so each form for a new upstream proposes `"even"`, and gives this reason. */
export const evenPaceHint =
  'Many APIs refuse a burst even within their quota. Spreading needs a limit of a minute or less, and also delays small batches and live calls.';
