"""Events with a limited number of seats, and their bookings."""
