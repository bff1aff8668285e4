// Next.js 16 calls its middleware a proxy.
import { NextResponse } from "next/server";

export function proxy() {
  return NextResponse.next();
}
