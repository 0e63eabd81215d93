/**
 * How long before an expiry `holdfast status` and `holdfast doctor` warn. Automatic renewal usually happens 30 days
 * before it, so less means that the renewal has failed.
 */
export const EXPIRY_WARNING_MS = 21 * 86_400_000;
