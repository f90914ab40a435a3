# A demand accepts the reading of a signing sensor, and refuses a bare one beside it.
add_device site=acme device=truck kind=private
demand_signature site=acme device=truck
