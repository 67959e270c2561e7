"""Consumes a subscription. The files import each other in this order: consume, worker, slots, batch, handler."""
