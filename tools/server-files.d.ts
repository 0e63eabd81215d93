export const VERSION: string;
export function copyServerFiles(folder: string): void;
export function writeTarball(folder: string, file: string): Promise<void>;
