// The parts of vendor/uPlot.iife.min.js that the dashboard uses.

declare class uPlot {
  constructor(options: object, data: (number | null)[][], parent: HTMLElement);
  static paths: { bars(options: object): unknown };
  static pxRatio: number;
  static tzDate(date: Date, timeZone: string): Date;
  /** The plot area in canvas pixels. */
  bbox: { left: number; top: number; width: number; height: number };
  ctx: CanvasRenderingContext2D;
  cursor: { idx: number | null; left: number; top: number };
  data: (number | null)[][];
  over: HTMLElement;
  select: { left: number; width: number };
  width: number;
  height: number;
  destroy(): void;
  posToVal(position: number, scale: string): number;
  valToPos(value: number, scale: string, inCanvasPixels?: boolean): number;
  setCursor(position: { left: number; top: number }): void;
  setData(data: (number | null)[][]): void;
  setSelect(area: { left: number; top: number; width: number; height: number }, firesHook: boolean): void;
  setSize(size: { width: number; height: number }): void;
}
