# Staff gets the routes of its role, and each credential ends with the login that has created it.
add_device site=acme device=truck kind=private
send site=acme device=truck stream=air degrees=-18 form=http
hire site=acme name=acme-staff1 role=viewer by=acme
hire site=acme name=acme-staff2 role=operator by=acme
overstep site=acme by=acme-staff1 device=truck command=renew
overstep site=acme by=acme-staff2 device=truck command=erase
overstep site=acme by=acme-staff2 device=truck command=pay
call_routes site=acme as=acme-staff1 stream=truck/air
call_routes site=acme as=acme-staff2 stream=truck/air
log_in site=acme name=acme-pc1 by=acme used=now
log_in site=acme name=acme-pc2 by=acme-pc1 used=later
hire site=acme name=acme-staff3 role=viewer by=acme-pc1
new_query_token site=acme name=query1 device=truck by=acme
new_query_token site=acme name=query2 device=truck by=acme-pc1
end_login site=acme name=acme-pc1
use_code site=acme name=acme-pc2
intrude site=acme by=visitor command=post
