/** A small live chart. Its legend shows the newest values as text, for readers who can't see the chart. */
import { useEffect, useRef } from 'preact/hooks';
import uPlot from 'uplot';

export interface Line {
  readonly label: string;
  /** The name of a colour in main.css. */
  readonly color: string;
  /** null where a sample has no value. */
  readonly values: readonly (number | null)[];
}

interface ChartProps {
  readonly title: string;
  /** Seconds since 1970. */
  readonly times: readonly number[];
  readonly lines: readonly Line[];
  readonly show: (value: number) => string;
}

/** The time span of a chart. */
export const CHART_SECONDS = 120;

/** With this minimum range, an idle service is a line near the bottom, and the axis has whole numbers. */
const SCALE_MIN = 4;
const HEIGHT = 150;
const AXIS_WIDTH = 58;
const TIMES_HEIGHT = 24;
const FONT = '11px system-ui, sans-serif';

export function Chart({ title, times, lines, show }: ChartProps) {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | undefined>(undefined);
  useEffect(() => {
    const element = box.current!;
    const dark = matchMedia('(prefers-color-scheme: dark)');
    const draw = (): void => {
      plot.current?.destroy();
      plot.current = new uPlot(optionsOf(element, lines, show), dataOf(times, lines), element);
    };
    draw();
    const watcher = new ResizeObserver(() => {
      plot.current?.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    watcher.observe(element);
    dark.addEventListener('change', draw);
    return () => {
      watcher.disconnect();
      dark.removeEventListener('change', draw);
      plot.current?.destroy();
    };
  }, []);
  useEffect(() => plot.current?.setData(dataOf(times, lines)), [times]);
  return (
    <figure>
      <figcaption>
        <strong>{title}</strong>
        {lines.map(({ label, color, values }) => {
          const newest = values[values.length - 1];
          return (
            <span key={label} class={`key ${color}`}>
              {label} <b>{newest === undefined || newest === null ? '–' : show(newest)}</b>
            </span>
          );
        })}
      </figcaption>
      <div ref={box} class="plot" aria-hidden="true" />
    </figure>
  );
}

function dataOf(times: readonly number[], lines: readonly Line[]): uPlot.AlignedData {
  return [[...times], ...lines.map(({ values }) => [...values])];
}

function lastSeconds(end: number): [number, number] {
  return [end - CHART_SECONDS, end];
}

function optionsOf(element: Element, lines: readonly Line[], show: (value: number) => string): uPlot.Options {
  const colors = getComputedStyle(element);
  const axis = {
    stroke: colors.getPropertyValue('--quiet'),
    grid: { stroke: colors.getPropertyValue('--line'), width: 1 },
    ticks: { show: false },
    font: FONT,
  };
  return {
    width: element.clientWidth,
    height: HEIGHT,
    legend: { show: false },
    cursor: { show: false },
    scales: {
      x: { range: (_, __, max) => lastSeconds(max || Date.now() / 1_000) },
      y: { range: (_, __, max) => [0, Math.max(max * 1.1, SCALE_MIN)] },
    },
    axes: [
      { ...axis, size: TIMES_HEIGHT, values: '{HH}:{mm}:{ss}', space: 90 },
      { ...axis, size: AXIS_WIDTH, values: (_, splits) => splits.map(show) },
    ],
    series: [
      {},
      ...lines.map(({ label, color }) => ({
        label,
        stroke: colors.getPropertyValue(`--${color}`),
        width: 1.5,
        points: { show: false },
      })),
    ],
  };
}
