import { defineConfig } from '@playwright/test';

// The timeouts only end a test that hangs. They leave room for a busy machine.
export default defineConfig({
  testDir: 'test',
  workers: 1,
  forbidOnly: true,
  timeout: 300_000,
  expect: { timeout: 60_000 },
  reporter: 'list',
  use: {
    actionTimeout: 60_000,
    viewport: { width: 1440, height: 900 },
    screenshot: 'only-on-failure',
    launchOptions: { executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium' },
  },
  projects: [
    // The tests of logic.spec.ts need no browser and no server.
    { name: 'test', testMatch: '*.spec.ts', grep: process.env.FULL ? undefined : /@short|logic\.spec/ },
    { name: 'screenshots', testMatch: 'screenshots.ts', timeout: 900_000 },
    { name: 'responsiveness', testMatch: 'responsiveness.ts', timeout: 900_000 },
  ],
});
