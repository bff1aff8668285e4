// The parts of dagre that the service map uses. The position of a node or of an edge's label is its center.

declare namespace dagre {
  type Size = Record<"width" | "height", number>;
  type Position = Record<"x" | "y", number>;
  class Graph {
    setGraph(options: Record<string, string | number>): Graph;
    setNode(name: string, size: Size): Graph;
    setEdge(from: string, to: string, options: object): Graph;
    graph(): Size;
    node(name: string): Size & Position;
    edge(from: string, to: string): Position & { points: Position[] };
  }
  function layout(graph: Graph): void;
}
