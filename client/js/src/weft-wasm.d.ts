// The WebAssembly as gzip in Base64, which pack.sh writes. Each bundler can include a script.

declare const base64: string;
export default base64;
