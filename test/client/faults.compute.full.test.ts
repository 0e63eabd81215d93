import { testRandomFaults } from './model-faults.ts';

testRandomFaults(11, 100);
