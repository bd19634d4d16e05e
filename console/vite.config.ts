import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig } from 'vite';
import { embed } from './build/embed.ts';

export default defineConfig({
  plugins: [svelte(), embed()],
  build: {
    target: 'es2023',
    // The content security policy allows no inlined fonts.
    assetsInlineLimit: 0,
    cssCodeSplit: false,
    modulePreload: { polyfill: false },
    reportCompressedSize: false,
    license: { fileName: 'licenses.txt' },
  },
});
