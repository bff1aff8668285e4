// Marks deploys in a time chart and in its tooltip.

import { shortName, timeOfDay } from "./format.js";

/** With less room per deploy, lines would hide the data, so only the latest deploy gets one. */
const DEPLOY_PX_MIN = 32;
const DEPLOY_ROWS_MAX = 3;

/** Returns the deploys that began in a span. @param {Deploy[]} deploys @param {Span} span */
export function deploysIn(deploys, { from, to }) {
  return deploys.filter(deploy => Date.parse(deploy.first_seen) >= from && Date.parse(deploy.first_seen) < to);
}

/** @param {Deploy[]} deploys oldest first @returns {TooltipRow[]} */
export function deployRows(deploys) {
  const rows = deploys.slice(-DEPLOY_ROWS_MAX).map(deploy => ({
    label: `Deploy at ${timeOfDay(Date.parse(deploy.first_seen))}`,
    value: shortName(deploy.version),
  }));
  return deploys.length > rows.length ? [{ label: "Earlier deploys", value: String(deploys.length - rows.length) }, ...rows] : rows;
}

/**
 * Draws a tick for each deploy, and a line and the version where there is room.
 * @param {uPlot} plot @param {Deploy[]} deploys oldest first @param {(name: string) => string} color
 */
export function drawDeploys(plot, deploys, color) {
  if (!deploys.length) return;
  const { ctx: canvas, bbox: area } = plot;
  const pixel = uPlot.pxRatio;
  const { fontSize, fontFamily } = getComputedStyle(plot.over);
  const isCrowded = deploys.length * DEPLOY_PX_MIN * pixel > area.width;
  canvas.save();
  canvas.font = `${parseFloat(fontSize) * pixel}px ${fontFamily}`;
  Object.assign(canvas, { fillStyle: color("soft"), strokeStyle: color("card"), lineWidth: 3 * pixel, lineJoin: "round" });
  Object.assign(canvas, { textAlign: "left", textBaseline: "top" });
  const widthOf = (/** @type {string} */ text) => canvas.measureText(text).width + 8 * pixel;
  let freeUntil = area.left + area.width;
  for (const [age, deploy] of deploys.toReversed().entries()) {
    const x = Math.round(plot.valToPos(Date.parse(deploy.first_seen), "x", true));
    canvas.fillRect(x, area.top - 6 * pixel, pixel, 5 * pixel);
    if (isCrowded && age > 0) continue;
    for (let y = 0; y < area.height; y += 6 * pixel) canvas.fillRect(x, area.top + y, pixel, 2 * pixel);
    const name = shortName(deploy.version);
    // The latest version is always named, on the left of its line if necessary. Without the arrow it would seem to name the line before.
    const isOnLeft = age === 0 && x + widthOf(name) > freeUntil;
    const text = isOnLeft ? `${name} →` : name;
    const left = isOnLeft ? Math.max(area.left, x - widthOf(text)) : x;
    if (isOnLeft || left + widthOf(text) <= freeUntil) {
      canvas.strokeText(text, left + 4 * pixel, area.top);
      canvas.fillText(text, left + 4 * pixel, area.top);
    }
    freeUntil = Math.min(freeUntil, left);
  }
  canvas.restore();
}
