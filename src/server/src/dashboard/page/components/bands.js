// Marks incidents in a time chart and in its tooltip.

const BAND_ROWS_MAX = 3;

/** Returns the bands that overlap a span. @param {Band[]} bands @param {Span} span */
export function bandsIn(bands, { from, to }) {
  return bands.filter(band => band.from < to && band.to > from);
}

/** @param {Band[]} bands @returns {TooltipRow[]} */
export function bandRows(bands) {
  const rows = bands.slice(0, BAND_ROWS_MAX);
  return bands.length > rows.length ? [...rows, { label: "More incidents", value: String(bands.length - rows.length) }] : rows;
}

/** @param {uPlot} plot @param {Band[]} bands @param {Span} span of the chart @param {string} color */
export function drawBands(plot, bands, span, color) {
  const { ctx: canvas, bbox: area } = plot;
  // With one path, overlapping bands are no darker than a single one.
  const shade = new Path2D();
  const starts = new Path2D();
  for (const { from, to } of bandsIn(bands, span)) {
    const left = Math.round(plot.valToPos(Math.max(from, span.from), "x", true));
    const right = Math.round(plot.valToPos(Math.min(to, span.to), "x", true));
    shade.rect(left, area.top, right - left, area.height);
    if (from > span.from) starts.rect(left, area.top, uPlot.pxRatio, area.height);
  }
  canvas.save();
  canvas.fillStyle = color;
  canvas.globalAlpha = 0.06;
  canvas.fill(shade);
  canvas.globalAlpha = 0.55;
  canvas.fill(starts);
  canvas.restore();
}
