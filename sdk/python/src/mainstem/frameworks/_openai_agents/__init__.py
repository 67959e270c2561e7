"""The private parts of ../openai_agents.py."""
