export { default as jayson } from 'jayson';
