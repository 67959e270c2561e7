"""The streams of one chat."""
