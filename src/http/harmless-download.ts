/** Headers for bytes from an upstream or a user: whatever they are, a browser saves them and runs nothing. */
export const harmlessDownload = {
  'content-disposition': 'attachment',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "sandbox; default-src 'none'",
} as const;
