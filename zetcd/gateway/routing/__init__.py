"""Sends each admitted request along its route, and brings back the other actors' answers or a timeout."""
