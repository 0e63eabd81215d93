export function inFunction(file: string, code: string): string;
