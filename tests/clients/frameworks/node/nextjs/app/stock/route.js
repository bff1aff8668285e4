import { queryStock } from "../../../stock.cjs";

export async function GET() {
  await queryStock();
  return new Response();
}
