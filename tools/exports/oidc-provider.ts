export { default as Provider, type JWK } from 'oidc-provider';
