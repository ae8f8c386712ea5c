export { default as Bottleneck } from 'bottleneck';
