// The parts of a form. A form turns its fields into statements, and `Form` shows and runs them. `openForm` opens one.

export { default as Check } from './Check.svelte';
export { default as Checks } from './Checks.svelte';
export { default as Code } from './Code.svelte';
export { default as Field } from './Field.svelte';
export { default as Form } from './Form.svelte';
export { default as Name } from './Name.svelte';
export { draft } from './draft.svelte';
