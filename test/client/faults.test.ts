import { testRandomFaults } from './model-faults.ts';

// faults.compute.full.test.ts has more seeds.
testRandomFaults(1, 10);
