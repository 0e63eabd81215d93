import { testProperties } from './coordinator-properties.ts';

testProperties(80);
