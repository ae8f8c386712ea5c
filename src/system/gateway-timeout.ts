/** With these, a gateway gives up waiting while the server may work on. 524 is Cloudflare's. In SQL: `fn.is_gateway_timeout`. */
export const gatewayTimeouts: readonly number[] = [504, 524];

export function isGatewayTimeout(status: number | null): boolean {
  return status !== null && gatewayTimeouts.includes(status);
}
