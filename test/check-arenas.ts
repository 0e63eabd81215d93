/** Runs before each file of the kinds `unit` and `compute`. */
import { checkArenas } from './lock/table/arena-checks.ts';

checkArenas();
