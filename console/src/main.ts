// The console: `shell` has the frame and the login, `screens` one component for each screen, and `ui` and `form` what they share.
// `api` talks to the server, `state` holds what outlives a component, and `sql` handles SQL text and values.

import 'uplot/dist/uPlot.min.css';
import './theme.css';
import './controls.css';
import { mount } from 'svelte';
import App from './shell/App.svelte';

mount(App, { target: document.body });
