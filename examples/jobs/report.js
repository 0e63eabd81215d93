// The work of node-cron.js. It passes the signal on, so that the request ends if the lock is lost.

/**
 * @param {Date} due
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export async function sendReport(due, signal) {
  const body = `Report for ${due.toISOString()}`;
  const response = await fetch(process.env.REPORT_URL, { method: 'POST', body, signal });
  // Work that returns counts as a success, so a failure must throw.
  if (!response.ok) throw new Error(`The report was rejected with ${response.status}`);
}
