/** Ends the browser's current task, so that long work does not block input. */
export function nextTask(): Promise<void> {
  return new Promise((resume) => setTimeout(resume));
}
