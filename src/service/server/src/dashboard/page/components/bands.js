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
  const position = (/** @type {number} */ time) => Math.round(plot.valToPos(time, "x", true));
  canvas.save();
  canvas.fillStyle = color;
  canvas.globalAlpha = 0.55;
  // With one path, overlapping bands are no darker than a single one.
  canvas.beginPath();
  for (const { from, to } of bandsIn(bands, span)) {
    const left = position(Math.max(from, span.from));
    canvas.rect(left, area.top, position(Math.min(to, span.to)) - left, area.height);
    if (from > span.from) canvas.fillRect(left, area.top, uPlot.pxRatio, area.height);
  }
  canvas.globalAlpha = 0.06;
  canvas.fill();
  canvas.restore();
}
