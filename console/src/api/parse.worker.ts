// See parse.ts.

onmessage = ({ data }: MessageEvent<ArrayBuffer>) => postMessage(JSON.parse(new TextDecoder().decode(data)));
