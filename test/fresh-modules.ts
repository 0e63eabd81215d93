/** For files that share a process: each one loads the project's modules again, so none sees another's state. */
import { vi } from 'vitest';

vi.useRealTimers();
vi.restoreAllMocks();
vi.resetModules();
