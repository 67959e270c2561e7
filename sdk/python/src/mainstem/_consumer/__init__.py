"""Consumes a subscription. The files import each other in this order: subscription, wake, visit."""
