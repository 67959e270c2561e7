"""Copies of a graph in which some nodes return what the chat has already, in place of doing it again."""

from collections.abc import Callable, Sequence
from copy import copy
from typing import Any, TypeAlias

from langchain_core.messages import AIMessage
from langchain_core.runnables import Runnable, RunnableConfig, RunnableLambda
from langgraph.prebuilt import ToolNode
from langgraph.pregel import Pregel

from ..errors import InvalidRequestError

TOOLS_NODE = "tools"

Path = tuple[str, ...]
"""The names of the subgraphs around a node, and its own name."""
Node: TypeAlias = Runnable[Any, Any]


def nodes_of(graph: Pregel, path: Path = ()) -> dict[Path, Node]:
    """Returns the nodes that a copy can replace. Those of a graph that a function calls are not among them."""
    nodes: dict[Path, Node] = {}
    for name, node in graph.nodes.items():
        is_graph = isinstance(node.bound, Pregel)
        nodes |= nodes_of(node.bound, (*path, name)) if is_graph else {(*path, name): node.bound}
    return nodes


def tool_nodes_of(graph: Pregel) -> dict[Path, Node]:
    return {path: one for path, one in nodes_of(graph).items() if path[-1] == TOOLS_NODE or isinstance(one, ToolNode)}


def path_of(metadata: dict[str, Any] | None) -> Path:
    """Returns the names of the nodes from the outer graph to the current one."""
    tasks = (metadata or {}).get("langgraph_checkpoint_ns", "").split("|")
    return tuple(task.partition(":")[0] for task in tasks)


def with_response(graph: Pregel, path: Path, responses: list[AIMessage]) -> Pregel:
    """Returns a graph whose node at this path returns these responses, and removes them, before it calls a model."""
    node = nodes_of(graph)[path]

    async def respond(input: Any, config: RunnableConfig) -> Any:
        return {"messages": [responses.pop(0)]} if responses else await node.ainvoke(input, config)

    return replaced(graph, {path: RunnableLambda(respond)})


def call_ids_of(input: Any) -> list[str] | None:
    """Returns the IDs of the calls in the input of a node for tools, if it has a known form."""
    try:
        return [call["id"] for call in calls_in(input)[0]]
    except InvalidRequestError:
        return None


def replaced(graph: Pregel, replacements: dict[Path, Node]) -> Pregel:
    nodes = dict(graph.nodes)
    for name, node in graph.nodes.items():
        if (name,) in replacements:
            nodes[name] = node.copy({"bound": replacements[name,]})
        elif inner := {path[1:]: one for path, one in replacements.items() if path[0] == name}:
            subgraph = replaced(node.bound, inner)
            nodes[name] = node.copy({"bound": subgraph, "subgraphs": [subgraph]})
    return graph.copy({"nodes": nodes})


def calls_in(input: Any) -> tuple[Sequence[Any], Callable[[list[Any]], Any]]:
    """Returns the calls in the input of a node for tools, and a function that returns it with fewer calls."""
    if isinstance(input, list) and all(map(_is_call, input)):
        return input, list
    fields = input if isinstance(input, dict) else getattr(input, "__dict__", {})
    if _is_call(call := fields.get("tool_call", input)):
        return [call], lambda _: input
    messages = fields.get("messages") or ()
    last = next((message for message in reversed(messages) if isinstance(message, AIMessage)), None)
    if not last:
        raise InvalidRequestError("The node for tools gets no calls. Send it the state with messages, or the calls.")

    def input_with(calls: list[Any]) -> Any:
        state = copy(input)
        fewer = [last.model_copy(update={"tool_calls": calls}) if one is last else one for one in messages]
        (state if isinstance(state, dict) else vars(state))["messages"] = fewer
        return state

    return last.tool_calls, input_with


def _is_call(value: object) -> bool:
    return isinstance(value, dict) and {"id", "name", "args"} <= value.keys()
