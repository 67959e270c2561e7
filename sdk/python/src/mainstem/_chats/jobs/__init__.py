"""A queue of the application starts the attempts of a run."""
