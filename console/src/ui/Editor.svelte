<!-- The SQL editor. It completes the names of the current database. -->
<script lang="ts">
  import {
    autocompletion,
    closeBrackets,
    closeCompletion,
    completionStatus,
    type CompletionContext,
  } from '@codemirror/autocomplete';
  import { defaultKeymap, history, historyKeymap } from '@codemirror/commands';
  import { PostgreSQL, SQLDialect, sql } from '@codemirror/lang-sql';
  import { HighlightStyle, bracketMatching, syntaxHighlighting } from '@codemirror/language';
  import { setDiagnostics } from '@codemirror/lint';
  import { searchKeymap } from '@codemirror/search';
  import { Decoration, EditorView, keymap, lineNumbers, placeholder } from '@codemirror/view';
  import { tags } from '@lezer/highlight';
  import { untrack } from 'svelte';
  import type { Statement } from '../sql/split';
  import { Resource } from '../state/resource.svelte';
  import { loadCompletion } from './completion';
  import { nextTask } from './task';

  interface Props {
    /** The editor owns the text after it has started. */
    text: string;
    /** The offset of an error. */
    error?: { at: number; message: string };
    /** Returns the statement that would run, which the editor marks. */
    toRun?: (text: string, selection: { from: number; to: number }) => Statement | undefined;
    /** Ctrl-Enter, or with Shift. */
    onrun?: (all: boolean) => void;
  }
  let { text = $bindable(), error, toRun, onrun }: Props = $props();

  const dialect = SQLDialect.define({ ...PostgreSQL.spec, doubleDollarQuotedStrings: false });
  const highlight = HighlightStyle.define([
    { tag: tags.keyword, color: 'var(--accent)' },
    { tag: tags.string, color: 'var(--good)' },
    { tag: [tags.number, tags.bool, tags.null], color: 'var(--warning)' },
    { tag: tags.typeName, color: 'var(--second)' },
    { tag: tags.comment, color: 'var(--muted)' },
  ]);
  const theme = EditorView.theme({
    '&': { height: '100%' },
    '&.cm-focused': { outline: 'none' },
    '.cm-scroller': { font: '13px/20px var(--mono)', fontVariantLigatures: 'none' },
    '.cm-content': { padding: '8px 0', caretColor: 'var(--text) !important' },
    '.cm-gutters': { border: 'none', background: 'var(--ground)', color: 'var(--muted)' },
    '.cm-lineNumbers .cm-gutterElement': { minWidth: '40px', paddingRight: '8px' },
    '.cm-to-run': { background: 'var(--panel)', boxShadow: '0 2px var(--accent)' },
    '.cm-placeholder': { color: 'var(--muted)' },
    '.cm-tooltip, .cm-panels': { border: '1px solid var(--border)', background: 'var(--panel)', color: 'var(--text)' },
    '.cm-tooltip-autocomplete ul li[aria-selected]': { background: 'var(--accent)', color: 'var(--ground)' },
    '.cm-button': { background: 'var(--ground)' },
  });
  const marking = EditorView.outerDecorations.compute(['doc', 'selection'], ({ doc, selection }) => {
    const statement = toRun?.(doc.toString(), selection.main);
    if (!statement) return Decoration.none;
    return Decoration.set(
      Decoration.mark({ class: 'cm-to-run' }).range(statement.from, statement.from + statement.text.length),
    );
  });
  const names = new Resource(() => loadCompletion(dialect));
  let view = $state.raw<EditorView>();
  // The first editor takes long to start, so it does not share a task with its screen.
  let isDue = $state(false);
  void nextTask().then(() => (isDue = true));

  export function selection(): { from: number; to: number } {
    return view?.state.selection.main ?? { from: 0, to: 0 };
  }

  /** The user can undo this change. */
  export function replace(insert: string): void {
    view?.dispatch({ changes: { from: 0, to: view.state.doc.length, insert } });
    view?.focus();
  }

  function create(parent: HTMLElement): () => void {
    const run = (all: boolean): boolean => (onrun?.(all), true);
    const created = new EditorView({
      parent,
      doc: untrack(() => text),
      extensions: [
        keymap.of([
          { key: 'Mod-Enter', run: () => run(false), shift: () => run(true) },
          ...defaultKeymap,
          ...historyKeymap,
          ...searchKeymap,
        ]),
        [lineNumbers(), history(), bracketMatching(), closeBrackets(), autocompletion({ icons: false })],
        // CodeMirror closes only a list that is open. A pending one would open after the focus has left.
        EditorView.domEventObservers({
          blur: (_, editor) => completionStatus(editor.state) === 'pending' && closeCompletion(editor),
        }),
        dialect.language.data.of({ autocomplete: (context: CompletionContext) => names.data?.(context) ?? null }),
        [
          sql({ dialect, upperCaseKeywords: true }),
          syntaxHighlighting(highlight),
          marking,
          theme,
          placeholder('SELECT …'),
        ],
        EditorView.cspNonce.of(document.getElementById('csp')?.nonce ?? ''),
        EditorView.contentAttributes.of({ 'aria-label': 'SQL', tabindex: '0' }),
        EditorView.updateListener.of((update) => {
          if (update.docChanged) text = update.state.doc.toString();
        }),
      ],
    });
    // In a form, the first field keeps the focus.
    if (!parent.closest('form')) created.focus();
    view = created;
    return () => created.destroy();
  }

  $effect(() => {
    if (!view) return;
    const from = Math.min(error?.at ?? 0, view.state.doc.length);
    const to = view.state.wordAt(from)?.to ?? from;
    view.dispatch(setDiagnostics(view.state, error ? [{ from, to, severity: 'error', message: error.message }] : []));
  });
</script>

<div {@attach isDue && create}></div>

<style>
  div {
    flex: none;
    height: var(--height, 34vh);
    min-height: 60px;
    max-height: 70vh;
    overflow: hidden;
    border-bottom: 1px solid var(--border);
    resize: vertical;
  }
</style>
