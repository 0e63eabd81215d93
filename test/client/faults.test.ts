import { testRandomFaults } from './model-faults.ts';

// faults.long.test.ts has more seeds.
testRandomFaults(1, 10);
